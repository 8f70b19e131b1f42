# raftkv with the Raft loop and the limits of etcd 3.7.4
#
# This is not etcd itself; docs/other-software.md compares the two. The paths below are in
# go.etcd.io/etcd/server/v3. These things differ:
# - The CPU cost is raftkv's, and no bbolt database shares the disk with the WAL.
# - etcd rejects requests above 1.5 MiB. For that, add --max-request-size 1536KiB.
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
# LinearizableReadLoop in etcdserver/read/read.go waits for each round before it starts the next.
inflight-read-rounds: 1
# A follower starts an election only after its timeout: tickElection in go.etcd.io/raft.
failure-detector: timeout
