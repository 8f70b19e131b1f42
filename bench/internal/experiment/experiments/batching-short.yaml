# A part of `make bench`: the batching strategies on loopback and with the log in memory. The CPU is the limit,
# so this runs in real time. These clients saturate two cores. More would only lengthen the time slices, which
# then cancel less noise.
#
# The variants stand for the same designs as in batching.
name: batching-short
question: Which batching strategy gives the highest throughput when the CPU is the limit?
subject: batching
fixed: {clients: 64, conns: 4, keys: 1000}
include:
  - {batching: [none, greedy, adaptive]}
  - {batching: linger, linger: 1ms}
baseline: {batching: greedy}
measure: {warmup: 300ms, duration: 2s, repetitions: 2, profile-duration: 0s}
