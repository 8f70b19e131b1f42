# The loops stand for these designs. For a library's limits as well, use its preset.
#   async        raftkv's default, which is go.etcd.io/raft with AsyncStorageWrites
#   blocking     etcd
#   serial       hashicorp/raft and OpenRaft 0.9
#   early-apply  TiKV 8.1, whose leader can apply a committed entry before its own fsync
#
# The comments give the latency of a put by arithmetic, which --disk-delay-p99 0 reproduces. The
# throughput of a closed loop is its clients divided by that. If fsyncs vary, as they do by default,
# the leader's is sometimes the slowest of the three, which raft-loop=early-apply does not wait for.
name: raft-loop
question: What does it cost if the Raft loop, or a committed write, waits for the disk?
subject: raft-loop
fixed: {topology: simulated, storage: wal, keys: 100}
include:
  # One client waits a round trip and one fsync (12 ms), or two fsyncs with raft-loop=serial (22 ms).
  - {raft-loop: [async, blocking, serial, early-apply],
     disk-delay: 10ms, link-delay: 1ms, clients: 1, batching: greedy}
  # On busy disks, a put first waits for the fsync in progress (20 ms). If the loop waits, so does the
  # followers' acknowledgment (30 ms), and a serial leader adds its own fsync (40 ms). But fsyncs that
  # vary let such a loop gather the clients into one batch, so it loses much less, or even wins.
  - {raft-loop: [async, blocking, serial, early-apply],
     disk-delay: 10ms, link-delay: 1ms, clients: 32, batching: greedy}
  # Without batching, a serial loop completes one put per fsync (160 ms). The others still share fsyncs.
  - {raft-loop: [async, blocking, serial, early-apply],
     disk-delay: 10ms, link-delay: 1ms, clients: 16, batching: none}

  # These two are the best cases for the loops that wait. If all clients are in one batch, nothing
  # arrives during an fsync, and each put is as fast as a lone one.
  - {raft-loop: [async, blocking, serial, early-apply],
     disk-delay: 10ms, link-delay: 1ms, clients: 8, batching: adaptive}
  # Between regions, a second fsync hardly counts (42 instead of 41 ms).
  - {raft-loop: [async, blocking, serial, early-apply],
     disk-delay: 1ms, link-delay: 20ms, clients: 32, batching: greedy}

  # A get needs only a round trip, unless the loops are waiting for the fsyncs of puts.
  - {raft-loop: [async, blocking, serial, early-apply],
     disk-delay: 10ms, link-delay: 1ms, clients: 128, batching: greedy, op: mixed, rate: 600}

  # With a longer tail, it gains more to wait only for the fastest two of the three fsyncs.
  - {raft-loop: [async, blocking, early-apply],
     disk-delay: 10ms, disk-delay-p99: 30ms, link-delay: 1ms, clients: 32, batching: greedy}
  # While the leader's disk stalls, puts wait with raft-loop=async. With raft-loop=early-apply, the two
  # followers commit them. This stall is too short to cause a leadership transfer.
  - {raft-loop: [async, early-apply],
     disk-delay: 10ms, link-delay: 1ms, clients: 128, batching: greedy, rate: 300,
     events: stall-disk leader at 200ms for 500ms}
baseline: {raft-loop: async}
group-by: [disk-delay, disk-delay-p99, link-delay, clients, batching, op, rate, events]
measure: {warmup: 300ms, duration: 4s, repetitions: 4}
adaptive: true
