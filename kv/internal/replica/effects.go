package replica

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// effects are the actions that a core asks its owner to perform, in this order:
//
//  1. Stop sending abandonedSnapshots, and send messages.
//  2. Pass applyTasks to the store, and report each finished task to core.Applied.
//  3. Notify the waiters in failedWrites and completedReads.
//  4. Make storageAppend durable, and report it to core.Appended.
type effects struct {
	messages       []*raftpb.Message
	storageAppend  *raftpb.Message // a MsgStorageAppend, or nil
	snapshot       *kv.View        // if not nil, must be saved before storageAppend
	applyTasks     []*applyTask
	failedWrites   []failedWrites
	completedReads []completedReads
	membership     *kvv1.Membership // nil if unchanged
	leader         *uint64          // nil if unchanged
	roleChanged    bool             // whether core.role or core.term has changed

	abandonedSnapshots []uint64 // the IDs of their recipients
}

// failedWrites is a group of writes that failed with the same error.
type failedWrites struct {
	refs  []waiterRef
	bytes int // size of the commands, to be released from the admission limits
	err   error
}

// completedReads is a group of reads that either passed their barrier or failed with err.
type completedReads struct {
	waiters []ReadWaiter
	err     error
}

// applyTask is an item in the apply queue. It does one of four things: apply entries, install a
// snapshot, take a view of the store, or save the store to disk. Tasks run in order, so a snapshot
// never overtakes older entries (pitfall "A snapshot can overtake unapplied entries").
type applyTask struct {
	entries      []*raftpb.Entry
	memberships  map[uint64]*kvv1.Membership // the result of each configuration change, by index
	restore      *kv.View                    // the snapshot to install
	takeView     bool
	saveSnapshot bool

	pending     []*pendingEntry // parallel to entries; nil where an entry has no waiters
	committedAt time.Duration   // when the core learned of the commit, relative to core.startTime
	message     *raftpb.Message // the MsgStorageApply, whose responses core.Applied delivers
}

// fail adds a write that has not been proposed to the failed ones.
func (e *effects) fail(w *Write, err error) {
	refs := []waiterRef{{waiter: w.Waiter, tag: w.Tag}}
	e.failedWrites = append(e.failedWrites, failedWrites{refs: refs, bytes: w.size, err: err})
}

// reset empties e, keeping the capacity of its slices.
func (e *effects) reset() {
	clear(e.messages)   // an append refers to the array of the whole log, even after a compaction
	clear(e.applyTasks) // a task may refer to a whole snapshot
	*e = effects{
		messages:       e.messages[:0],
		applyTasks:     e.applyTasks[:0],
		failedWrites:   e.failedWrites[:0],
		completedReads: e.completedReads[:0],
	}
}

func (e *effects) isEmpty() bool {
	return len(e.messages) == 0 &&
		len(e.abandonedSnapshots) == 0 &&
		e.storageAppend == nil &&
		len(e.applyTasks) == 0 &&
		len(e.failedWrites) == 0 &&
		len(e.completedReads) == 0 &&
		e.membership == nil &&
		e.leader == nil &&
		!e.roleChanged
}
