# A part of `make bench`: the experiment batching on its slowest disk, where trials vary little and can
# be short. The warm-up is what batching=adaptive needs to time the disk.
#
# batching=linger gets its best case: a batch is full as soon as every client has written. The
# variants stand for the same designs as in batching.
name: batching-short
question: Which batching strategy is fastest on a slow disk?
subject: batching
fixed: {storage: wal, disk-delay: 10ms, clients: 32, conns: 4, keys: 200}
include:
  - {batching: [greedy, none, adaptive]}
  - {batching: linger, linger: 15ms, batch-count: 32}
baseline: {batching: greedy, batch-count: 4096}
measure: {warmup: 300ms, duration: 500ms, repetitions: 4, profile-duration: 0s}
