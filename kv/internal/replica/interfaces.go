package replica

import (
	"io"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

// Log holds the Raft log and hard state in memory, where Raft reads them. If the replica has a
// WAL, the log only contains durable entries, except for those of earlyApply. It is used by one
// goroutine at a time. FirstIndex and LastIndex must not fail, because Raft panics if they do.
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
// to the node, except that creating or writing a snapshot may fail with ErrFull if the snapshot does
// not fit on the disk at the moment, or with EMFILE or ENFILE if too many files are open.
type WAL interface {
	// Write makes messages of type MsgStorageAppend durable, in order. Each may carry entries, hard
	// state, and the metadata of a snapshot at which the log restarts. Raft acknowledges them when
	// Write returns. Write is not called concurrently with itself.
	Write(appends []*raftpb.Message) error
	// CreateSnapshot starts a new snapshot. It is called concurrently.
	CreateSnapshot() (SnapshotFile, error)
	// LoadSnapshot decodes the snapshot that was committed last.
	LoadSnapshot() (*kv.View, error)
	// Release discards the part of the WAL that is covered by the saved snapshot at index. It may
	// be called concurrently with Write.
	Release(index uint64) error
	// Reclaimable reports whether the disk is low on space, and if so, how many bytes Release would free
	// after a snapshot at index. It is called concurrently and after every write, so it must be cheap.
	Reclaimable(index uint64) (bytes int64, isLow bool)
	// HasRoomForSnapshot reports whether a snapshot of size bytes is expected to fit. It is called in the
	// same way.
	HasRoomForSnapshot(size int64) bool
}

// SnapshotFile is a snapshot that is being written to disk. It is used by one goroutine at a time.
type SnapshotFile interface {
	io.Writer
	// Flush writes buffered bytes, so that Commit cannot fail for lack of space.
	Flush() error
	// Commit makes the file durable as the snapshot at index. The commits of different files do not
	// overlap.
	Commit(index uint64) error
	// Discard removes the file, unless it has been committed.
	Discard()
}

// Memory tells a replica about the memory of its node. Its methods are called concurrently.
type Memory interface {
	// UnderPressure reports whether the live heap is above the size that the node admits. It is called
	// for each chunk of a snapshot, so it must be cheap.
	UnderPressure() bool
	// Available returns the bytes between the live heap and the memory limit.
	Available() int64
	// ReleaseViews drops the views of the store that others hold, because the store has been unloaded
	// to make room for a snapshot.
	ReleaseViews()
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
	// Stream, if not 0, identifies a sequence of writes that are applied in the order of their
	// submission. Other writes may overtake one that is larger than Config.ChunkSize.
	Stream uint64
	// Canceled is optional, and is set once nobody waits for the result. If the write still has chunks
	// to propose, it then fails with context.Canceled and is never applied.
	Canceled *atomic.Bool

	size      int           // encoded size of Command in bytes; set by Submit
	arrivedAt time.Duration // relative to core.startTime
}

// ReadWaiter waits for a read barrier.
type ReadWaiter interface {
	// Ready is called exactly once, possibly before Read returns, and must not block. If err is nil,
	// the store contains every write that was acknowledged before the read started.
	Ready(err error)
	// Gets returns the number of gets that share the barrier, each of which is a sample in the
	// histograms. It is not called after Ready.
	Gets() uint64
	// FailsFast reports whether the client can retry at another node. If so, a node that has lost its
	// leader fails the read instead of holding it through an election. It is not called after Ready.
	FailsFast() bool
}
