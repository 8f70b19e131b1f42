package replica

import (
	"errors"
	"io"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

// Errors that a caller can act on. Except for ErrUnknownOutcome, they guarantee that the
// operation has no effect, now or later.
var (
	// ErrNotLeader means that another node must be asked. The write reached no log, or
	// a new leader replaced it.
	ErrNotLeader = errors.New("not the leader")
	// ErrOverloaded means that the admission limits are reached.
	ErrOverloaded = errors.New("overloaded")
	// ErrFull means that memory or the disk has no room for more data. Deletes and reads still
	// work.
	ErrFull = errors.New("full")
	// ErrTooLarge means that some peer can't receive an entry of this size.
	ErrTooLarge = errors.New("entry too large")
	// ErrStopped means that the node is stopping.
	ErrStopped = errors.New("node is stopping")
	// ErrUnknownOutcome means that the command may still be applied. This node stopped,
	// or it lost leadership and did not learn the outcome from another leader in time.
	ErrUnknownOutcome = errors.New("outcome unknown")
	// ErrRejected means that the current membership does not allow the change.
	ErrRejected = errors.New("refused")
	// ErrNoLeader means that a read found no leader in time.
	ErrNoLeader = errors.New("no leader")
	// ErrBehind means that this node's store lagged too far behind to answer a read in
	// time. Another node may answer it.
	ErrBehind = errors.New("this node does not keep up")
)

// Log holds the raft log and hard state in memory, where raft reads them. With a Journal
// it contains durable entries only. One goroutine at a time uses it.
type Log interface {
	raft.Storage
	// Append replaces all entries from the index of the first new one. It sets the hard
	// state unless hs is empty. An error is fatal to the node.
	Append(entries []*raftpb.Entry, hs *raftpb.HardState) error
	// Restore replaces the log by a snapshot with this metadata.
	Restore(meta *raftpb.SnapshotMetadata)
	// Compact drops the entries up to and including index.
	Compact(index uint64) error
	// Bytes returns the size of the entries in bytes.
	Bytes() uint64
}

// WAL makes the log durable. Every error is fatal to the node, except for ErrFull of
// SaveSnapshot: the disk has no room for the snapshot now.
type WAL interface {
	// Write makes appends durable, in order. They contain entries, hard state, and
	// restarts of the log at a snapshot. Raft acknowledges them when Write returns. Calls
	// don't overlap.
	Write(appends []*raftpb.Message) error
	// SaveSnapshot stores the output of write as the state at meta. When it returns, the
	// snapshot survives a crash. Calls don't overlap.
	SaveSnapshot(meta *raftpb.SnapshotMetadata, write func(io.Writer) error) error
	// Release drops the log up to the saved snapshot at index. It may overlap Write.
	Release(index uint64) error
}

// Waiter receives the results of writes. Done runs exactly once for each write, with its
// tag, perhaps before Submit returns. Raft may stand still meanwhile, so Done must not block.
type Waiter interface {
	Done(tag int, result kv.Result, err error)
}

// Write is a command for the log. Its bytes must not change before Done.
type Write struct {
	Command kv.Command
	Waiter  Waiter
	Tag     int

	size      int           // encoded size in bytes, set on admission
	arrivedAt time.Duration // relative to Core.began
}

// ReadWaiter waits for a read barrier. Ready runs exactly once, perhaps before Read returns,
// and must not block. If err is nil, the store contains every write that was
// acknowledged before the read began.
type ReadWaiter interface {
	Ready(err error)
}
