package replica

import (
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

// snapshotStorage is the raft.Storage of a core. It wraps the Log and creates snapshots on demand.
//
// A snapshot is a view of the store. Views are cheap, but can only be taken from the apply queue.
// Snapshot therefore first returns ErrSnapshotTemporarilyUnavailable and requests a view, which is
// ready when Raft retries (pitfall 15). Raft only receives the snapshot's metadata (pitfall 5).
type snapshotStorage struct {
	Log
	core *core

	view          *kv.View         // the current snapshot, or nil
	descriptor    *raftpb.Snapshot // the metadata of view, without data
	idleTicks     int              // ticks since view was last needed
	viewRequested bool             // whether Raft is waiting for a new view
	viewScheduled bool             // whether a task to take that view is in the apply queue

	transfers map[uint64]snapshotTransfer // by peer ID
}

// snapshotTransfer is an outgoing snapshot transfer that is in progress, or that has failed and may
// still be resumed.
type snapshotTransfer struct {
	index    uint64
	revision uint64 // of the store at index
	failedAt uint64 // one more than the tick of the failure, or 0 while the transfer is in progress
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

// isViewUsable reports whether a follower could install the view and then continue from the log.
func (s *snapshotStorage) isViewUsable() bool {
	first, err := s.FirstIndex()
	if err != nil || s.view == nil {
		return false
	}
	// A snapshot from before the last configuration change may not list its recipient as a member,
	// and the recipient would silently ignore it (pitfall 18).
	index := s.view.State().Index
	return index+1 >= first && index >= s.core.confIndex
}

// isViewInUse reports whether a transfer of the view is in progress or may be resumed. Replacing
// the view would force the recipient to start over.
func (s *snapshotStorage) isViewInUse() bool {
	for _, t := range s.transfers {
		if s.view != nil && t.index == s.view.State().Index {
			return true
		}
	}
	return false
}

// startTransfer records that a MsgSnap is being sent.
func (s *snapshotStorage) startTransfer(m *raftpb.Message) {
	t := snapshotTransfer{index: m.GetSnapshot().GetMetadata().GetIndex()}
	if s.view != nil {
		t.revision = s.view.State().Revision
	}
	s.transfers[m.GetTo()] = t
}

// finishTransfer records the result of the transfer to a peer.
func (s *snapshotStorage) finishTransfer(id uint64, ok bool) {
	t, known := s.transfers[id]
	if ok || !known {
		delete(s.transfers, id)
		return
	}
	t.failedAt = s.core.ticks + 1
	s.transfers[id] = t
}

func (s *snapshotStorage) resumeWindowTicks() uint64 {
	return uint64(s.core.cfg.SnapshotResumeWindow / max(1, s.core.cfg.Tick))
}

// expireTransfers forgets failed transfers that were not resumed in time.
func (s *snapshotStorage) expireTransfers() {
	maps.DeleteFunc(s.transfers, func(_ uint64, t snapshotTransfer) bool {
		return t.failedAt > 0 && s.core.ticks-(t.failedAt-1) > s.resumeWindowTicks()
	})
}

// isSendingOutdated reports whether a snapshot is being sent that is older than the store.
func (s *snapshotStorage) isSendingOutdated() bool {
	for _, t := range s.transfers {
		if t.failedAt == 0 && t.index < s.core.applied {
			return true
		}
	}
	return false
}

// maybeScheduleView reports whether the caller must queue a task to take a new view. It returns
// true only once for each view that is requested.
func (s *snapshotStorage) maybeScheduleView() bool {
	if !s.viewRequested || s.viewScheduled {
		return false
	}
	s.viewScheduled = true
	return true
}

// tick releases a view that has been idle for two election timeouts, because a view keeps
// overwritten values in memory. A view that is in use is kept only as long as the log continues
// from it, so the hard limit on the log's size also bounds that memory.
func (s *snapshotStorage) tick() {
	s.expireTransfers()
	if s.view == nil {
		return
	}
	if s.isViewInUse() && s.isViewUsable() {
		s.idleTicks = 0
		return
	}

	s.idleTicks++
	if s.idleTicks > 2*s.core.cfg.ElectionTicks {
		s.dropView()
	}
}

func (s *snapshotStorage) dropView() {
	s.view = nil
	s.descriptor = nil
}

// ViewTaken delivers the view that was requested with applyTask.takeView.
func (c *core) ViewTaken(view *kv.View) {
	s := c.snapshots
	s.viewScheduled = false
	s.viewRequested = false

	keepCurrent := s.isViewInUse() && s.isViewUsable()
	if view.State().Index == 0 || keepCurrent {
		return
	}
	s.view = view
	s.idleTicks = 0
	s.descriptor = &raftpb.Snapshot{Metadata: MetadataOf(view)}
	c.counters.SnapshotsTaken++
}

// MetadataOf returns the Raft snapshot metadata that describes a view. The result shares memory
// with the view's membership and must not be modified.
func MetadataOf(view *kv.View) *raftpb.SnapshotMetadata {
	state := view.State()
	m := view.Membership()
	return &raftpb.SnapshotMetadata{
		Index: &state.Index,
		Term:  &state.Term,
		ConfState: &raftpb.ConfState{
			Voters:         m.GetVoters(),
			Learners:       m.GetLearners(),
			VotersOutgoing: m.GetVotersOutgoing(),
			LearnersNext:   m.GetLearnersNext(),
			AutoLeave:      new(m.GetAutoLeave()),
		},
	}
}

// StepSnapshot handles a MsgSnap and the snapshot that it describes. Raft installs the snapshot
// unless it is out of date.
func (c *core) StepSnapshot(m *raftpb.Message, view *kv.View) {
	// Only the next Ready shows whether Raft has chosen it.
	c.receivedSnapshots = append(c.receivedSnapshots, view)
	c.Step(m)
}

// handleSnapshot adds the effects that install the snapshot that Raft has chosen.
func (c *core) handleSnapshot(meta *raftpb.SnapshotMetadata, eff *effects) {
	i := slices.IndexFunc(c.receivedSnapshots, func(v *kv.View) bool { return v.State().Index == meta.GetIndex() })
	if i < 0 {
		panic(fmt.Sprintf("Raft is installing a snapshot at index %d that this node never received", meta.GetIndex()))
	}
	view := c.receivedSnapshots[i]

	c.counters.SnapshotsInstalled++
	c.confIndex = meta.GetIndex()
	c.pendingRestores++
	c.restoreIndex = meta.GetIndex()
	c.snapshots.dropView() // a former leader's view would keep the old store in memory
	c.membership = view.Membership()
	eff.snapshot = view
	eff.membership = c.membership
	eff.applyTasks = append(eff.applyTasks, &applyTask{restore: view}) // runs after older entries

	// The snapshot may or may not contain this node's pending proposals.
	c.failPending(math.MaxUint64, ErrUnknownOutcome, eff)
	c.abandonChange(ErrNotLeader, errChangeUnknown)
}

// isLogStale reports whether the log still holds entries that a received snapshot is about to
// replace. The store may install the snapshot before the WAL has it. Until then, the log's entries
// at applied indexes may be ones that were never committed.
func (c *core) isLogStale() bool { return c.pendingRestores > 0 }

// isInstallingSnapshot reports whether a received snapshot has yet to reach the log or the store.
func (c *core) isInstallingSnapshot() bool { return c.isLogStale() || c.applied < c.restoreIndex }

// OpenSnapshot returns the encoded contents of the snapshot that an outgoing MsgSnap describes. It
// fails if that snapshot has been released or replaced.
func (r *Replica) OpenSnapshot(m *raftpb.Message) (io.WriterTo, error) {
	index := m.GetSnapshot().GetMetadata().GetIndex()
	view := r.snapshotView.Load()
	if view == nil || view.State().Index != index {
		return nil, fmt.Errorf("the snapshot at index %d no longer exists", index)
	}
	return snapshotSource{view: view}, nil
}

// snapshotSource encodes a view on demand.
type snapshotSource struct{ view *kv.View }

// WriteTo implements io.WriterTo.
func (s snapshotSource) WriteTo(w io.Writer) (int64, error) {
	counter := &countingWriter{w: w}
	err := kv.WriteSnapshot(counter, s.view)
	return counter.n, err
}

// countingWriter counts the bytes written to w.
type countingWriter struct {
	w io.Writer
	n int64
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}
