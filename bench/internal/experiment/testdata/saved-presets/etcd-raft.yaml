# raftkv as a service of your own on go.etcd.io/raft 3.7.0 and grpc-go
#
# The library leaves its limits, its loop and its transport to you. These values are those of etcd's
# contrib/raftexample, and grpc-go's defaults. For the etcd server, use the preset etcd.
# docs/accuracy.md compares this one with a real service. These things differ:
# - The CPU cost is raftkv's.
# - With slow fsyncs and many clients, the real service has about a quarter less throughput.
# - A node that restarts waits for grpc-go to reconnect, whose default backoff grows to two minutes.
# - raftexample sends its messages only after its fsync. If you do too, a write takes one fsync longer.
# - raftexample leaves MaxInflightBytes unlimited, and PreVote and CheckQuorum off. raftkv keeps its
#   inflight-bytes, and turns both on.
# - raftexample retains 10,000 entries. So does raftkv, but only up to the size of log-retention.
# - A MsgSnap holds the whole snapshot, unless your transport sends that in chunks, as raftkv does.
#
# These values of raftexample are raftkv's defaults too: a tick of 100 ms, an ElectionTick of 10, a
# HeartbeatTick of 1, and separate streams for appends and heartbeats. So is grpc-go's limit of 4 MiB
# for a message.

storage: wal
# One goroutine handles each Ready and waits for its fsync. A leader sends first, as step 2 under
# "Usage" in the library's README allows.
raft-loop: blocking
# Each call of Node.Propose is one proposal and one entry: node.go in the library.
batching: none
packing: entry
# These are MaxSizePerMsg and MaxInflightMsgs in startRaft, in raftexample/raft.go.
append-size: 1MiB
inflight-messages: 256
# Neither the library nor grpc-go splits an append, so a command must fit into a message. This is
# maxCommandSize under "Safe limits in Go" in docs/tuning.md.
chunking: none
max-request-size: 4095KiB
# A follower starts an election only after its timeout: tickElection in the library's raft.go.
failure-detector: timeout
# maybeTriggerSnapshot in raftexample/raft.go calls MemoryStorage.Compact regardless of the followers.
log-compaction: unconditional
# By default, grpc-go sizes its window dynamically, buffers 32 KiB (defaultWriteBufSize in
# clientconn.go), and starts a goroutine for each RPC (serveStreams in server.go).
grpc-window: 0
grpc-write-buffer: 32KiB
stream-workers: 0

recovery: >-
  go.etcd.io/raft has PreVote off by default, and leaves snapshots and compaction to your application.
  If yours keeps the entries that a follower still needs, use log-compaction=deferred.
real-target: {name: etcd-raft, program: bin/raftbench-stores, build: make build-stores}

# What --explain may recommend: the fields of raft.Config, grpc-go's options, the kernel's buffers, and
# what your own code decides. HeartbeatTick is missing because raftkv sends a heartbeat on every tick.
options:
  - {name: MaxSizePerMsg, settings: [append-size], unit: B, min: 1}
  - {name: MaxInflightMsgs, settings: [inflight-messages], min: 1}
  # It must be at least MaxSizePerMsg.
  - {name: MaxInflightBytes, settings: [inflight-bytes], unit: B, min: 1}
  - {name: ElectionTick, settings: [election-ticks], min: 2}
  - name: AsyncStorageWrites
    settings: [raft-loop]
    values: {"false": blocking, "true": async}
    note: >-
      AsyncStorageWrites was measured with raftkv's loop, in which one fsync covers all pending
      writes. The library's documented rule makes followers sync twice per write, which can undo the
      gain, so decide by raft.MustSync (pitfall 7 in docs/pitfalls.md).
  - {name: grpc.MaxRecvMsgSize, settings: [max-message-size], unit: B}
  # Either option turns the dynamic window off, which leaves the other window at 64 KiB.
  - name: grpc.StaticStreamWindowSize
    settings: [grpc-window]
    unit: B
    note: Give grpc.StaticConnWindowSize the same value as grpc.StaticStreamWindowSize.
  - {name: grpc.WriteBufferSize, settings: [grpc-write-buffer], unit: B}
  - {name: grpc.NumStreamWorkers, settings: [stream-workers]}
  - {name: tcp_wmem/tcp_rmem, settings: [tcp-buffer], unit: B}
  - in: your application
    settings: [batching, linger, batch-count, batch-size, packing, max-request-size, inflight-read-rounds,
               log-retention, snapshot-threshold-size, tick]
  - in: your transport
    settings: [chunking, chunk-size, peer-transport, lanes, codec, compression, snapshot-rate]
