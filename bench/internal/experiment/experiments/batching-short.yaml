# A part of `make bench`: the batching strategies on loopback and with the log in memory. The CPU is the limit,
# so this runs in real time. 64 clients saturate two cores. More would only lengthen the time slices, which
# then cancel less noise.
#
# Lingering can gain under that load, so it is also measured with 2 clients, for which it leaves the CPU idle.
# The strategy adaptive is left to the experiment batching, because it gains only by sharing fsyncs.
#
# The variants stand for the same designs as in batching.
name: batching-short
question: Which batching strategy is best?
subject: batching
fixed: {conns: 4, keys: 1000}
include:
  - {clients: 64, batching: [none, greedy, linger]}
  - {clients: 2, batching: [greedy, linger]}
baseline: {batching: greedy}
group-by: [clients]
columns: [leader-cpu]
exceptions:
  clients=2: few clients are active
reasons:
  - avoid: {batching: none}
    because: Each put is then its own proposal.
  - avoid: {batching: linger, clients: 2}
    because: A leader that lingers waits for puts that nobody sends.
assumes: [op, workload, rate, think-time, batching]
measure: {warmup: 300ms, duration: 1500ms, repetitions: 2, profile-duration: 0s}
adaptive: true
