package replica

import (
	"fmt"
	"io"
	"math"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"raftlab/kv"
)

// snapshotStorage adds snapshots on demand to the log. A view of the store is cheap, but only
// the apply queue can take one. So Snapshot first answers "temporarily unavailable", and
// raft asks again (pitfall 15). Raft gets the metadata only (pitfall 5).
type snapshotStorage struct {
	Log
	core *core

	view          *kv.View
	descriptor    *raftpb.Snapshot
	idleTicks     int // ticks since raft last asked for the view
	viewRequested bool
	viewScheduled bool

	transfers map[uint64]snapshotTransfer // by peer
}

// snapshotTransfer is a snapshot transfer that is under way, or has failed and may be
// resumed.
type snapshotTransfer struct {
	index    uint64
	failedAt uint64 // tick of the failure; 0 while the transfer is under way
}

// Snapshot implements raft.Storage.
func (s *snapshotStorage) Snapshot() (*raftpb.Snapshot, error) {
	if !s.isViewUsable() {
		s.viewRequested = true
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	s.idleTicks = 0
	return s.descriptor, nil
}

// isViewUsable reports whether a follower could continue from the view with the log.
func (s *snapshotStorage) isViewUsable() bool {
	first, err := s.FirstIndex()
	// A snapshot older than the last configuration change may lack its receiver, which
	// would then ignore it (pitfall 18).
	return err == nil && s.view != nil && s.view.State().Index+1 >= first && s.view.State().Index >= s.core.confIndex
}

// isViewInUse reports whether a transfer of the view is under way or may be resumed. Replacing
// the view would make the receiver start again.
func (s *snapshotStorage) isViewInUse() bool {
	for _, t := range s.transfers {
		if s.view != nil && t.index == s.view.State().Index {
			return true
		}
	}
	return false
}

// startTransfer records the start of a transfer.
func (s *snapshotStorage) startTransfer(m *raftpb.Message) {
	s.transfers[m.GetTo()] = snapshotTransfer{index: m.GetSnapshot().GetMetadata().GetIndex()}
}

// finishTransfer records the end of a transfer.
func (s *snapshotStorage) finishTransfer(id uint64, ok bool) {
	t, known := s.transfers[id]
	if ok || !known {
		delete(s.transfers, id)
		return
	}
	t.failedAt = s.core.ticks + 1 // so that it is never 0
	s.transfers[id] = t
}

// expireTransfers forgets failed transfers that were not resumed in time.
func (s *snapshotStorage) expireTransfers() {
	keep := uint64(s.core.cfg.SnapshotResumeWindow / max(1, s.core.cfg.Tick))
	for id, t := range s.transfers {
		if t.failedAt > 0 && s.core.ticks-(t.failedAt-1) > keep {
			delete(s.transfers, id)
		}
	}
}

// maybeScheduleView reports whether a new view must be taken. It returns true once per request.
func (s *snapshotStorage) maybeScheduleView() bool {
	if !s.viewRequested || s.viewScheduled {
		return false
	}
	s.viewScheduled = true
	return true
}

// tick drops an unused view, because it keeps overwritten keys in memory. A view in use
// stays as long as the log continues from it. So the hard limit of the log also limits
// that memory.
func (s *snapshotStorage) tick() {
	s.expireTransfers()
	switch {
	case s.view == nil:
		return
	case s.isViewInUse() && s.isViewUsable():
		s.idleTicks = 0
		return
	}
	if s.idleTicks++; s.idleTicks > 2*s.core.cfg.ElectionTicks {
		s.view, s.descriptor = nil, nil
	}
}

// ViewTaken receives the view that an applyTask took.
func (c *core) ViewTaken(v *kv.View) {
	s := c.snapshots
	s.viewScheduled, s.viewRequested = false, false
	if keep := s.isViewInUse() && s.isViewUsable(); v.State().Index > 0 && !keep {
		s.view, s.idleTicks = v, 0
		s.descriptor = &raftpb.Snapshot{Metadata: MetadataOf(v)}
		c.counters.SnapshotsTaken++
	}
}

// MetadataOf returns raft's description of a view.
func MetadataOf(v *kv.View) *raftpb.SnapshotMetadata {
	state, m := v.State(), v.Membership()
	return &raftpb.SnapshotMetadata{Index: &state.Index, Term: &state.Term, ConfState: &raftpb.ConfState{
		Voters: m.GetVoters(), Learners: m.GetLearners(),
		VotersOutgoing: m.GetVotersOutgoing(), LearnersNext: m.GetLearnersNext(),
		AutoLeave: new(m.GetAutoLeave()),
	}}
}

// StepSnapshot passes a received snapshot to raft. Raft installs it, unless it is too old.
func (c *core) StepSnapshot(m *raftpb.Message, view *kv.View) {
	c.receivedSnapshots = append(c.receivedSnapshots, view) // until the next Ready: two leaders may send snapshots
	c.Step(m)
}

// handleSnapshot requests the installation of the snapshot that raft has chosen.
func (c *core) handleSnapshot(meta *raftpb.SnapshotMetadata, eff *effects) {
	i := slices.IndexFunc(c.receivedSnapshots, func(v *kv.View) bool { return v.State().Index == meta.GetIndex() })
	if i < 0 {
		panic(fmt.Sprintf("raft installs a snapshot at index %d that this node never received", meta.GetIndex()))
	}
	view := c.receivedSnapshots[i]
	c.counters.SnapshotsInstalled++
	c.confIndex = meta.GetIndex()
	c.pendingRestores++
	c.membership = view.Membership()
	eff.snapshot, eff.membership = view, c.membership
	eff.applyTasks = append(eff.applyTasks, &applyTask{restore: view}) // after older entries
	c.failPending(math.MaxUint64, ErrUnknownOutcome, eff)              // the snapshot may contain them
	c.abandonChange(ErrNotLeader, errChangeUnknown)
}

// isLogStale reports whether the log still holds what a leader's snapshot replaces. The store may install the
// snapshot before the WAL has it, and until then the log's entries at applied indexes may never have been committed.
func (c *core) isLogStale() bool { return c.pendingRestores > 0 }

// OpenSnapshot streams the snapshot that an outgoing MsgSnap describes. The caller must
// close the reader. Safe for concurrent use.
func (r *Replica) OpenSnapshot(m *raftpb.Message) (io.ReadCloser, error) {
	index := m.GetSnapshot().GetMetadata().GetIndex()
	view := r.snapshotView.Load()
	if view == nil || view.State().Index != index {
		return nil, fmt.Errorf("snapshot at index %d no longer exists", index)
	}
	pr, pw := io.Pipe()
	go func() { pw.CloseWithError(kv.WriteSnapshot(pw, view)) }()
	return pr, nil
}

// SnapshotSink receives the snapshot that a MsgSnap describes, in one or more attempts.
// Only Needed is safe for concurrent use.
type SnapshotSink struct {
	replica *Replica
	meta    *raftpb.SnapshotMetadata
	decoder *kv.SnapshotDecoder
}

// AcceptSnapshot prepares to receive the snapshot that a MsgSnap describes.
func (r *Replica) AcceptSnapshot(m *raftpb.Message) (*SnapshotSink, error) {
	if m.GetSnapshot().GetMetadata().GetIndex() == 0 {
		return nil, fmt.Errorf("snapshot without an index")
	}
	return &SnapshotSink{replica: r, meta: m.GetSnapshot().GetMetadata(), decoder: kv.NewSnapshotDecoder()}, nil
}

// Write decodes the next bytes, in pieces of any length.
func (s *SnapshotSink) Write(p []byte) (int, error) { return s.decoder.Write(p) }

// Needed reports whether the snapshot is ahead of this node's commit index. Raft ignores
// older ones.
func (s *SnapshotSink) Needed() bool { return s.replica.committed.Load() < s.meta.GetIndex() }

// Commit verifies the snapshot and passes it to raft, with the MsgSnap of the last
// attempt.
func (s *SnapshotSink) Commit(m *raftpb.Message) error {
	view, err := s.decoder.Finish()
	if err != nil {
		return err
	}
	// Raft uses the description in the message, the store the contents.
	if own, announced := MetadataOf(view), m.GetSnapshot().GetMetadata(); !proto.Equal(own, announced) {
		return fmt.Errorf("snapshot {%v} was announced as {%v}", own, announced)
	}
	s.replica.enqueueCall(func(c *core) { c.StepSnapshot(m, view) })
	return nil
}

// Abort discards the received data.
func (s *SnapshotSink) Abort() { s.decoder = nil }
