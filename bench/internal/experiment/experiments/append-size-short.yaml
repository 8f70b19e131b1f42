# A part of `make bench`: the first curve of the experiment batching, but with the default raft-loop.
#
# Each put is an entry, and a follower has one append in flight, so each of its fsyncs covers one append.
# The throughput is then the entries per append divided by the time of an fsync and a round trip, until an
# append holds the puts of half of the clients. The other half are in the fsync before it.
#
# The curve ends with raftkv's defaults, which pipeline the appends, and let them share an fsync.
#
# The variants stand for no library; use a preset for that. They limit appends by their size, because
# append-count needs a Raft loop that waits, whose cost would be mistaken for that of the limit.
name: append-size-short
question: What does a limit on the entries per append cost on a slow disk?
subject: append-size
fixed: {topology: simulated, storage: wal, disk-delay: 10ms, clients: 256, conns: 4, keys: 200}
include:
  # An entry takes just under 305 bytes, so these appends hold 1, 4, 16, 64 and 128 of them.
  - {packing: entry, inflight-messages: 1, append-size: [305, 1220, 4880, 19520, 39040]}
  - {packing: packed, inflight-messages: 256, append-size: 16MiB}
baseline: {packing: packed, inflight-messages: 256, append-size: 16MiB}
measure: {warmup: 100ms, duration: 250ms, repetitions: 4, profile-duration: 0s}
