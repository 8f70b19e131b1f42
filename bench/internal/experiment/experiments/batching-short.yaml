# A part of `make bench`: three points of the first curve of the experiment batching, and
# batching=adaptive against the default strategy. It runs in real time on a slow disk, where trials
# vary little and can be short. The warm-up is what batching=adaptive needs to time the disk.
#
# Each point has three clients for each entry of an append, which keeps its appends full. More clients
# would only wait longer: with the 256 of the experiment batching, a put takes 2.6 s at the first point.
#
# The variants stand for the same designs as in batching.
name: batching-short
question: What does a larger batch gain on a slow disk?
subject: batching
fixed: {storage: wal, disk-delay: 10ms, conns: 4, keys: 200}
include:
  # These appends hold 1, 16 and 128 entries.
  - {clients: 3, batching: greedy, packing: entry, inflight-messages: 1, append-size: 305}
  - {clients: 48, batching: greedy, packing: entry, inflight-messages: 1, append-size: 4880}
  - {clients: 384, batching: greedy, packing: entry, inflight-messages: 1, append-size: 39040}
  - {clients: 32, batching: [greedy, adaptive]}
baseline: {batching: greedy}
measure: {warmup: 300ms, duration: 400ms, repetitions: 4, profile-duration: 0s}
