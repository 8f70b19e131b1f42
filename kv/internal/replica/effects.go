package replica

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Effects are the actions that a core requests. Carry them out in this order: send
// Messages; pass Applies to the store and report each to Applied; complete Failed and
// Reads; make Append durable and report it to Appended.
type Effects struct {
	Messages   []*raftpb.Message
	Append     *raftpb.Message // MsgStorageAppend, or nil
	Snapshot   *kv.View        // to save before Append, or nil
	Applies    []*ApplyTask
	Failed     []FailedWrites
	Reads      []CompletedReads
	Membership *kvv1.Membership // nil if unchanged
	Leader     *uint64          // nil if unchanged
}

// FailedWrites completes writes with an error.
type FailedWrites struct {
	refs  []waiterRef
	bytes int
	err   error
}

// CompletedReads are reads with their barrier or an error.
type CompletedReads struct {
	Waiters []ReadWaiter
	Err     error
}

// ApplyTask is a task of the apply queue: apply entries, install a snapshot, take a view
// or save one. Tasks run in order, so a snapshot never overtakes older entries (pitfall 8).
type ApplyTask struct {
	Entries     []*raftpb.Entry
	Memberships map[uint64]*kvv1.Membership // by the index of the configuration change in Entries
	Restore     *kv.View                    // snapshot to install
	View        bool                        // take a view of the store

	waiters   []*pendingEntry // of Entries; nil for an entry without waiters
	committed time.Duration   // when the core learned of the commit, relative to Core.began
	save      bool            // save the store to disk
	message   *raftpb.Message // from raft; Applied delivers its responses
}

func (e *Effects) reset() {
	*e = Effects{Messages: e.Messages[:0], Applies: e.Applies[:0], Failed: e.Failed[:0], Reads: e.Reads[:0]}
}

func (e *Effects) empty() bool {
	return len(e.Messages) == 0 && e.Append == nil && len(e.Applies) == 0 &&
		len(e.Failed) == 0 && len(e.Reads) == 0 && e.Membership == nil && e.Leader == nil
}
