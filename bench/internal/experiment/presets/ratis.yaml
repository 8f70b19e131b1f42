# upper bounds from the Raft loop and the limits of Apache Ratis 3.3.0, without any trial
#
# This preset only calculates; see docs/libraries.md. The values are the defaults in
# RaftServerConfigKeys and GrpcConfigKeys.

storage: wal
# A follower syncs each append before it writes the next: NavigableIndices in ServerImplUtils.
raft-loop: serial
# The leader sends while another thread syncs what is pending: SegmentedRaftLogWorker.
raft-loop@1: async
# Each write is an entry: appendTransaction in RaftServerImpl.
packing: entry
# Each append is a gRPC message of its own.
merge-appends: false
# raft.server.log.appender.buffer.byte-limit bounds both an append and an entry.
append-size: 4MiB
max-request-size: 4MiB
# This is raft.grpc.server.leader.outstanding.appends.max.
inflight-messages: 8
# An append is one message of at most raft.grpc.message.size.max.
chunking: none
max-message-size: 64MiB
# This is raft.server.log.appender.snapshot.chunk.size.max.
chunk-size: 16MiB
# This is raft.grpc.flow.control.window.
grpc-window: 1MiB
# This is raft.server.write.byte-limit.
admission-bytes: 64MiB
# By default, raft.server.read.option lets the leader respond without asking a quorum. Unlike raftkv,
# it holds no lease either, so its gets can be stale.
read: lease
# A follower starts an election only after its timeout: FollowerState.
failure-detector: timeout

slower: >-
  Ratis logs each new commit index as an entry, so a single client needs two fsyncs for a write, and
  not one. An fsync covers at most raft.server.log.force.sync.num (128) entries, which can be the
  lowest limit with many clients on a slow disk. Ratis also moves only half of its flow-control window
  per round trip, leaves 1 ms between appends, and accepts at most 4,096 pending writes.
recovery: >-
  Ratis backs off for seconds after failed appends, syncs once for each chunk of a snapshot, and
  restarts a broken transfer.

# These are the keys of those two classes, whose type SizeInBytes is binary, and the kernel's buffers.
options:
  - {name: raft.grpc.server.leader.outstanding.appends.max, settings: [inflight-messages], min: 1}
  - {name: raft.grpc.flow.control.window, settings: [grpc-window], unit: B, binary: true}
  - {name: raft.server.log.appender.buffer.byte-limit, settings: [append-size, max-request-size],
     unit: B, binary: true}
  - {name: raft.server.log.appender.snapshot.chunk.size.max, settings: [chunk-size], unit: B, binary: true}
  - {name: raft.server.write.byte-limit, settings: [admission-bytes], unit: B, binary: true}
  - {name: tcp_wmem/tcp_rmem, settings: [tcp-buffer], unit: B}
