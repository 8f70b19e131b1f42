package replica

import (
	"io"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

// Log holds the Raft log and hard state in memory, where Raft reads them. If the replica has a
// WAL, the log only contains durable entries. It is used by one goroutine at a time.
type Log interface {
	raft.Storage
	// Append adds entries, replacing all existing entries from the index of the first one onward.
	// It also sets the hard state, unless hs is empty. An error is fatal to the node.
	Append(entries []*raftpb.Entry, hs *raftpb.HardState) error
	// Restore discards all entries and restarts the log at a snapshot.
	Restore(meta *raftpb.SnapshotMetadata)
	// Compact discards the entries up to and including index.
	Compact(index uint64) error
	// Bytes returns the total size of the entries in bytes.
	Bytes() uint64
}

// WAL is a write-ahead log with snapshots, which makes the Raft log durable. All errors are fatal
// to the node, except that SaveSnapshot may return ErrFull if the snapshot does not fit on the disk
// at the moment.
type WAL interface {
	// Write makes messages of type MsgStorageAppend durable, in order. Each may carry entries, hard
	// state, and the metadata of a snapshot at which the log restarts. Raft acknowledges them when
	// Write returns. Write is not called concurrently with itself.
	Write(appends []*raftpb.Message) error
	// SaveSnapshot stores the output of write as the snapshot described by meta. The snapshot must
	// be durable when it returns. SaveSnapshot is not called concurrently with itself.
	SaveSnapshot(meta *raftpb.SnapshotMetadata, write func(io.Writer) error) error
	// Release discards the part of the WAL that is covered by the saved snapshot at index. It may
	// be called concurrently with Write.
	Release(index uint64) error
}

// Waiter receives the results of writes.
type Waiter interface {
	// Done is called exactly once for each accepted write, with the write's Tag, possibly before
	// Submit returns. It may run on the goroutine that drives Raft, so it must not block.
	Done(tag int, result kv.Result, err error)
}

// Write is a command to be replicated, together with the receiver of its result.
type Write struct {
	// Command is the command to apply. Its keys and values must not be modified until Waiter.Done
	// is called.
	Command kv.Command
	// Encoded is optional, and saves a copy of a large value. It is the result of kv.EncodeInPlace for
	// Command. The replica may write a header into it, and no longer uses it once Waiter.Done is called.
	Encoded []byte
	// Waiter receives the result.
	Waiter Waiter
	// Tag is passed to Waiter.Done, so that one Waiter can serve many writes.
	Tag int

	size      int           // encoded size of Command in bytes; set by Submit
	arrivedAt time.Duration // relative to core.startTime
}

// ReadWaiter waits for a read barrier.
type ReadWaiter interface {
	// Ready is called exactly once, possibly before Read returns, and must not block. If err is nil,
	// the store contains every write that was acknowledged before the read started.
	Ready(err error)
}
