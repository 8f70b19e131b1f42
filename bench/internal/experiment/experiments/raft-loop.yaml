# The loops stand for these designs. For a library's limits as well, use its preset.
#   async     raftkv's default, which is go.etcd.io/raft with AsyncStorageWrites
#   blocking  etcd
#   serial    hashicorp/raft and OpenRaft 0.9
#
# The comments give the latency of a put by arithmetic. The throughput of a closed loop is its clients
# divided by that. This takes constant fsyncs: with disk-delay-p99=30ms, blocking no longer loses with 32 clients.
name: raft-loop
question: What does it cost if the Raft loop waits for its disk?
subject: raft-loop
fixed: {topology: simulated, storage: wal, keys: 100}
vary:
  raft-loop: [async, blocking, serial]
include:
  # One client waits a round trip and one fsync (12 ms), or two fsyncs with raft-loop=serial (22 ms).
  - {disk-delay: 10ms, link-delay: 1ms, clients: 1, batching: greedy}
  # On busy disks, a put first waits for the fsync in progress (20 ms). If the loop waits, so does the
  # followers' acknowledgment (30 ms), and a serial leader adds its own fsync (40 ms).
  - {disk-delay: 10ms, link-delay: 1ms, clients: 32, batching: greedy}
  # Without batching, a serial loop completes one put per fsync (320 ms). The others still share fsyncs.
  - {disk-delay: 10ms, link-delay: 1ms, clients: 32, batching: none}

  # These two are the best cases for the loops that wait. If all clients are in one batch, nothing
  # arrives during an fsync, and each put is as fast as a lone one.
  - {disk-delay: 10ms, link-delay: 1ms, clients: 32, batching: adaptive}
  # Between regions, a second fsync hardly counts (42 instead of 41 ms).
  - {disk-delay: 1ms, link-delay: 20ms, clients: 32, batching: greedy}

  # A get needs only a round trip, unless the loops are waiting for the fsyncs of puts.
  - {disk-delay: 10ms, link-delay: 1ms, clients: 128, batching: greedy, op: mixed, rate: 600}
baseline: {raft-loop: async}
group-by: [disk-delay, link-delay, clients, batching, op, rate]
measure: {warmup: 500ms, duration: 1500ms, repetitions: 4}
