package replica

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// effects are the actions that a core requests. Carry them out in this order: send
// Messages; pass Applies to the store and report each to Applied; complete Failed and
// Reads; make Append durable and report it to Appended.
type effects struct {
	messages       []*raftpb.Message
	storageAppend  *raftpb.Message // MsgStorageAppend, or nil
	snapshot       *kv.View        // to save before Append, or nil
	applyTasks     []*applyTask
	failedWrites   []failedWrites
	completedReads []completedReads
	membership     *kvv1.Membership // nil if unchanged
	leader         *uint64          // nil if unchanged
}

// failedWrites completes writes with an error.
type failedWrites struct {
	refs  []waiterRef
	bytes int
	err   error
}

// completedReads are reads with their barrier or an error.
type completedReads struct {
	waiters []ReadWaiter
	err     error
}

// applyTask is a task of the apply queue: apply entries, install a snapshot, take a view
// or save one. Tasks run in order, so a snapshot never overtakes older entries (pitfall 8).
type applyTask struct {
	entries     []*raftpb.Entry
	memberships map[uint64]*kvv1.Membership // by the index of the configuration change in Entries
	restore     *kv.View                    // snapshot to install
	takeView    bool                        // take a view of the store

	pending      []*pendingEntry // of Entries; nil for an entry without waiters
	committedAt  time.Duration   // when the core learned of the commit, relative to Core.began
	saveSnapshot bool            // save the store to disk
	message      *raftpb.Message // from raft; Applied delivers its responses
}

func (e *effects) reset() {
	*e = effects{messages: e.messages[:0], applyTasks: e.applyTasks[:0], failedWrites: e.failedWrites[:0], completedReads: e.completedReads[:0]}
}

func (e *effects) isEmpty() bool {
	return len(e.messages) == 0 && e.storageAppend == nil && len(e.applyTasks) == 0 &&
		len(e.failedWrites) == 0 && len(e.completedReads) == 0 && e.membership == nil && e.leader == nil
}
