# raftkv with the Raft loop and the limits of etcd 3.7.4
#
# This is not etcd itself; docs/accuracy.md compares the two. The paths below are in
# go.etcd.io/etcd/server/v3. For a service of your own on its Raft library, use the preset etcd-raft.
# These things differ:
# - The CPU cost is raftkv's, and no bbolt database shares the disk with the WAL.
# - etcd neither splits a message nor limits the bytes in flight. raftkv keeps its chunking and its
#   inflight-bytes.
# - etcd takes snapshots and retains its log by the number of entries, and raftkv by their size.
#
# etcd's heartbeat interval of 100 ms and its election timeout of 1 s are raftkv's defaults too.

storage: wal
# raftNode.start in etcdserver/raft.go sends a leader's messages, and then waits in storage.Save.
raft-loop: blocking
# Each request is one proposal and one entry: processInternalRaftRequestOnce in
# etcdserver/v3_server.go.
batching: none
packing: entry
# These are maxSizePerMsg and maxInflightMsgs in etcdserver/raft.go.
append-size: 1MiB
inflight-messages: 512
# This is DefaultMaxRequestBytes in embed/config.go.
max-request-size: 1536KiB
# LinearizableReadLoop in etcdserver/read/read.go waits for each round before it starts the next.
inflight-read-rounds: 1
# A follower starts an election only after its timeout: tickElection in go.etcd.io/raft.
failure-detector: timeout

recovery: >-
  etcd's snapshot is its whole database file, with history and free pages, so a real catch-up can
  take several times as long.

# What --explain may recommend: the flags in embed/config.go, and the kernel's buffers. etcd has no
# options for its transport.
options:
  - {name: --max-request-bytes, settings: [max-request-size], unit: B}
  - {name: --snapshot-catchup-entries, settings: [log-retention], unit: entries}
  - {name: --snapshot-count, settings: [snapshot-threshold-size], unit: entries}
  - {name: --heartbeat-interval, settings: [tick], unit: ms, min: 1}
  # It must also be at least five heartbeat intervals.
  - {name: --election-timeout, settings: [election-ticks], unit: ms, min: 5, max: 50000}
  - {name: tcp_wmem/tcp_rmem, settings: [tcp-buffer], unit: B}
