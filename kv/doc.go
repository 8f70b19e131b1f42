// Package kv implements raftlab's replicated state machine: an ordered, copy-on-write key-value
// store with client sessions and snapshots.
//
// The package also encodes commands into Raft entries. It is deterministic: it starts no
// goroutines, reads no clock and does no I/O of its own. To talk to a running cluster, use
// [raftlab/kv/client] instead.
//
// # Applying commands
//
// The leader builds the data of a Raft entry by calling [AppendHeader] once and then
// [AppendCommand] for each command. The result is an encoded Entry message, as defined in
// proto/raftlab/kv/v1/command.proto. The codec is written by hand because every node runs it for
// every operation.
//
// Each node passes committed entries to its [Store] in log order: normal entries to [Store.Apply],
// and configuration changes to [Store.SetMembership]. Apply returns one [Result] per command.
// Results depend only on the log. In particular, sessions expire according to the elapsed time
// recorded in the entry headers, not according to a node's own clock.
//
// # Chunks
//
// A leader may spread a large command over several entries with [AppendChunkEntry]. The command takes
// effect atomically with its last [Chunk]. Until then it is unfinished: no read sees it, but it is
// part of the replicated state, so hashes and snapshots include it. Only an entry drops it, which is
// either an abort or the first entry of a new term.
//
// # Revisions
//
// An empty store is at revision 1. Each command that modifies the store increments the revision,
// and a batch counts as one command. Every key records the revision at which it was created, the
// revision of its last write, and its version, which is the number of writes since its creation.
//
// # Batches
//
// A batch is atomic. Its steps run in order, and each step sees the effects of the earlier ones. If
// a compare-and-swap step fails, the store rolls back the earlier steps and skips the later ones,
// so the failed step has the last result.
//
// # Sessions
//
// Sessions provide exactly-once semantics. A client that received no response can retry a command
// in its session with the same sequence number. The store then returns the cached result of the
// first attempt instead of applying the command again. It caches each result until the client
// acknowledges it. Sessions are part of the replicated state, so hashes and snapshots include them.
//
// # Reads and snapshots
//
// [Store.Get] reads the current state. [Store.View] returns an immutable copy of the state in
// constant time, for scans, hashes and snapshots. [WriteSnapshot] streams a view to a file or to
// another node, where a [SnapshotDecoder] verifies the stream and rebuilds the view for
// [Store.Restore].
//
// # Memory usage
//
// In addition to the bytes of its key and value, each item needs a 64-byte record and 50 to 85
// bytes in the B-tree and the hash index. Records are allocated in groups to reduce the work of the
// garbage collector, and a group is compacted when half of its bytes have been deleted or replaced.
// A large value shares memory with its log entry, and a small value is overwritten in place if its
// size does not change.
package kv
