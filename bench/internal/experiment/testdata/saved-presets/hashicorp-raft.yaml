# raftkv with the Raft loop and the limits of hashicorp/raft 1.7.3
#
# This is not the library itself; docs/accuracy.md compares the two. The values are those of
# DefaultConfig and of the library's TCP transport. These things differ:
# - The CPU cost is raftkv's, and a write to the log takes one fsync, as in raft-wal. raft-boltdb
#   needs two.
# - The library sends appends and heartbeats from goroutines of their own, and its followers respond
#   to heartbeats during an fsync. In raftkv, all of these wait for the Raft loop, so gets beside
#   puts wait for more fsyncs, and a leader whose disk stalls is replaced.
# - The library's pipeline sends only one append for each proposal or CommitTimeout, so it drains a
#   backlog more slowly.
# - The library has no limits in bytes. raftkv keeps its batch-size, append-size, inflight-bytes and
#   chunking, which matter only for large values.
# - The timers and the snapshots are raftkv's. So is log-retention, which keeps fewer entries than
#   TrailingLogs (10,240) if values exceed 6 KiB.

storage: wal
# In raft.go, dispatchLogs waits for StoreLogs before it notifies the replication, and a follower's
# appendEntries calls StoreLogs for each append.
raft-loop: serial
# Each command is an entry, and an append has up to MaxAppendEntries of them (config.go).
packing: entry
append-count: 64
# leaderLoop in raft.go proposes the commands that are waiting, up to MaxAppendEntries and one more.
# But pipelineReplicate in replication.go sends only one append for each proposal, so the followers
# get 64 entries per fsync. Keep batch-count equal to append-count: raftkv would send a 65th entry at
# once, which costs each follower a second fsync.
batch-count: 64
# This is DefaultMaxRPCsInFlight in net_transport.go. raft-grpc-transport 1.6.1 allows 22.
inflight-messages: 2
# A follower starts an election only after HeartbeatTimeout: runFollower in raft.go.
failure-detector: timeout
# compactLogs in snapshot.go disregards the followers. It runs only after a snapshot, which the library
# takes at most every 2 to 4 minutes (SnapshotInterval), whereas raftkv compacts all the time.
log-compaction: unconditional

recovery: >-
  hashicorp/raft compacts its log less often, backs off for up to 10 s after failed appends, holds no
  election if a disk stalls, and deposes a partitioned leader after LeaderLeaseTimeout.
real-target: {name: hashicorp, program: bin/raftbench-stores, build: make build-stores}

# What --explain may recommend: the options in config.go and net_transport.go, the kernel's buffers, and
# what a transport of your own can do. The timeouts are missing because the elections are raftkv's.
options:
  - {name: MaxAppendEntries, settings: [append-count, batch-count], min: 1, max: 1024}
  - {name: MaxRPCsInFlight, settings: [inflight-messages], min: 1}
  - {name: TrailingLogs, settings: [log-retention], unit: entries}
  - {name: SnapshotThreshold, settings: [snapshot-threshold-size], unit: entries}
  - {name: tcp_wmem/tcp_rmem, settings: [tcp-buffer], unit: B}
  - in: your transport
    settings: [chunking, chunk-size, max-message-size, peer-transport, lanes, codec, compression,
               stream-workers, grpc-window, grpc-write-buffer]
