package replica

import (
	"context"
	"fmt"
	"io"
	"math"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

// snapshotStorage is a raft.Storage that wraps the Log and creates snapshots on demand.
//
// A snapshot is a view of the store. Views are cheap, but can only be taken from the apply queue.
// Snapshot therefore first returns ErrSnapshotTemporarilyUnavailable and requests a view, which is
// ready when Raft retries (pitfall "Storage.Snapshot blocks the Raft goroutine"). Raft only
// receives the snapshot's metadata.
type snapshotStorage struct {
	Log
	core *core

	// view is the snapshot for the next transfer, or nil. Unlike the view of a transfer, it may be
	// older than the log's start; see isViewUsable.
	view *kv.View
	// encodedSize is kv.Store.Size as of the latest view.
	encodedSize int64
	// viewSize is the size of a log that has one entry for each item of view, as in core.logBytes.
	viewSize      uint64
	viewTicks     int  // the age of view
	viewOffered   bool // whether Raft has sent a MsgSnap since view was taken
	viewRequested bool // whether Raft is waiting for a new view
	viewScheduled bool // whether a task to take that view is in the apply queue

	// transfers is keyed by peer ID. A leader that steps down may keep them while no leader is known.
	//
	// Invariant: transfers is empty while core.leader is another node. A follower would ignore a
	// snapshot from an earlier term, after it had shared its link and its memory with that of the new
	// leader.
	transfers map[uint64]snapshotTransfer
	abandoned []uint64 // for the next effects.abandonedSnapshots
}

// Snapshot implements raft.Storage.
func (s *snapshotStorage) Snapshot() (*raftpb.Snapshot, error) {
	// A follower that got the view of an earlier transfer would inherit the backlog of that transfer.
	if !s.isViewUsable() || (s.viewOffered && s.isViewOutdated()) {
		s.viewRequested = true
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return &raftpb.Snapshot{Metadata: MetadataOf(s.view)}, nil
}

// isViewUsable reports whether a follower could install the view and then continue from the log.
func (s *snapshotStorage) isViewUsable() bool {
	if s.view == nil {
		return false
	}
	first, _ := s.FirstIndex()
	// A snapshot from before the last configuration change may not list its recipient as a member,
	// and the recipient would silently ignore it (pitfall "A snapshot that omits its recipient is
	// ignored").
	index := s.view.State().Index
	return index+1 >= first && index >= s.core.confIndex
}

// isViewOutdated reports whether there is a view that is older than the store.
func (s *snapshotStorage) isViewOutdated() bool {
	return s.view != nil && s.view.State().Index < s.core.applied
}

// isViewInUse reports whether a transfer refers to the view.
func (s *snapshotStorage) isViewInUse() bool {
	for _, t := range s.transfers {
		if s.view != nil && t.view == s.view {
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

// tick releases the view after two election timeouts, because it keeps overwritten values in memory.
func (s *snapshotStorage) tick() {
	s.updateTransfers()
	s.viewTicks++
	if s.viewTicks > 2*s.core.cfg.ElectionTicks {
		s.view = nil
	}
}

// releaseAll releases all views, and abandons their transfers.
func (s *snapshotStorage) releaseAll() {
	s.view = nil
	for id := range s.transfers {
		s.abandonTransfer(id)
	}
}

// ViewTaken delivers the view that was requested with applyTask.takeView, and the size of its items in
// bytes.
func (c *core) ViewTaken(view *kv.View, size int64) {
	s := c.snapshots
	s.viewScheduled = false
	s.viewRequested = false
	if view.State().Index == 0 {
		return
	}
	s.view = view
	s.encodedSize = size
	s.viewSize = uint64(size) + entryMemoryOverhead*view.State().Keys
	s.viewTicks = 0
	s.viewOffered = false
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
	c.step(m)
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
	c.snapshots.releaseAll() // a former leader's views would keep the old store in memory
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
func (c *core) isInstallingSnapshot() bool {
	return len(c.receivedSnapshots) > 0 || c.isLogStale() || c.applied < c.restoreIndex
}

// OpenSnapshot returns the encoded contents of the snapshot that an outgoing MsgSnap describes. resumes
// is whether the recipient has a part of them. It returns false if that snapshot has been released or
// the replica has stopped. It waits for the goroutine that drives Raft, so Config.Send must not call it.
func (r *Replica) OpenSnapshot(m *raftpb.Message, resumes bool) (io.WriterTo, bool) {
	view, _ := callCore(context.Background(), r, func(c *core, reply func(*kv.View, error)) {
		if !resumes {
			c.snapshots.releaseIfSuperseded(m.GetTo())
		}
		reply(c.snapshots.viewFor(m), nil)
	}, nil)
	if view == nil {
		return nil, false
	}
	return snapshotSource{view: view}, true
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
