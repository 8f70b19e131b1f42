# A part of `make bench`: the experiment throughput with puts only, and on loopback. It shows what the
# machine's CPU allows. The overview has the histogram and the profile of the baseline.
#
# The variants stand for the same designs as in throughput.
name: throughput-short
question: What throughput and latency do clients get?
include:
  - {clients: [1, 256], storage: memory, topology: multi-process, calls: unary}
  - {clients: 256, storage: wal, topology: multi-process, calls: unary}
  - {clients: 256, storage: memory, topology: in-process, calls: unary}
  - {clients: 256, storage: memory, topology: multi-process, calls: batched}
baseline: {calls: unary, storage: memory, topology: multi-process}
descriptive: true
pairs:
  - {calls: [unary, batched]}
columns: [p50, p99, p99.9]
# See throughput for these lengths.
measure: {warmup: 500ms, duration: 500ms, repetitions: 4, profile-duration: 5s, profile-variants: baseline}
adaptive: true
