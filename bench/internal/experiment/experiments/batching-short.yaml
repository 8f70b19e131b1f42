# A part of `make bench`: the batching strategies on loopback and with the log in memory. The CPU is the limit,
# so this runs in real time. 64 clients saturate two cores. More would only lengthen the time slices, which
# then cancel less noise.
#
# Lingering can gain under that load, so it is also measured with 2 clients, for which it leaves the CPU idle.
#
# The variants stand for the same designs as in batching.
name: batching-short
question: Which batching strategy is best under a heavy and a light load, with the log in memory?
subject: batching
fixed: {conns: 4, keys: 1000}
include:
  - {clients: 64, batching: [none, greedy, adaptive]}
  - {clients: 64, batching: linger, linger: 1ms}
  - {clients: 2, batching: greedy}
  - {clients: 2, batching: linger, linger: 1ms}
baseline: {batching: greedy}
group-by: [clients]
columns: [leader-cpu]
reasons:
  - avoid: {batching: none}
    because: Without batching, the leader proposes each put alone, so the puts cannot share its CPU time.
  - avoid: {batching: linger, clients: 2}
    because: With linger, the leader waits for further puts, which so few clients cannot send.
assumes: [op, workload, rate, think-time, batching]
measure: {warmup: 300ms, duration: 1500ms, repetitions: 2, profile-duration: 0s}
adaptive: true
