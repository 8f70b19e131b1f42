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

// snapshotLog adds snapshots on demand to the log. A view of the store is cheap, but only
// the apply queue can take one. So Snapshot first answers "temporarily unavailable", and
// raft asks again (pitfall 15). Raft gets the metadata only (pitfall 5).
type snapshotLog struct {
	Log
	core *Core

	view   *kv.View
	meta   *raftpb.Snapshot
	idle   int // ticks since raft last asked for the view
	wanted bool
	making bool

	transfers map[uint64]snapshotTransfer // by peer
}

// snapshotTransfer is a snapshot transfer that is under way, or has failed and may be
// resumed.
type snapshotTransfer struct {
	index  uint64
	failed uint64 // tick of the failure; 0 while the transfer is under way
}

// Snapshot implements raft.Storage.
func (s *snapshotLog) Snapshot() (*raftpb.Snapshot, error) {
	if !s.usable() {
		s.wanted = true
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	s.idle = 0
	return s.meta, nil
}

// usable reports whether a follower could continue from the view with the log.
func (s *snapshotLog) usable() bool {
	first, err := s.FirstIndex()
	// A snapshot older than the last configuration change may lack its receiver, which
	// would then ignore it (pitfall 18).
	return err == nil && s.view != nil && s.view.State().Index+1 >= first && s.view.State().Index >= s.core.confIndex
}

// inUse reports whether a transfer of the view is under way or may be resumed. Replacing
// the view would make the receiver start again.
func (s *snapshotLog) inUse() bool {
	for _, t := range s.transfers {
		if s.view != nil && t.index == s.view.State().Index {
			return true
		}
	}
	return false
}

// sending records the start of a transfer.
func (s *snapshotLog) sending(m *raftpb.Message) {
	s.transfers[m.GetTo()] = snapshotTransfer{index: m.GetSnapshot().GetMetadata().GetIndex()}
}

// sent records the end of a transfer.
func (s *snapshotLog) sent(id uint64, ok bool) {
	t, known := s.transfers[id]
	if ok || !known {
		delete(s.transfers, id)
		return
	}
	t.failed = s.core.ticks + 1 // so that it is never 0
	s.transfers[id] = t
}

// expire forgets failed transfers that were not resumed in time.
func (s *snapshotLog) expire() {
	keep := uint64(s.core.cfg.SnapshotKeep / max(1, s.core.cfg.Tick))
	for id, t := range s.transfers {
		if t.failed > 0 && s.core.ticks-(t.failed-1) > keep {
			delete(s.transfers, id)
		}
	}
}

// due reports whether a new view must be taken. It returns true once per request.
func (s *snapshotLog) due() bool {
	if !s.wanted || s.making {
		return false
	}
	s.making = true
	return true
}

// tick drops an unused view, because it keeps overwritten keys in memory. A view in use
// stays as long as the log continues from it. So the hard limit of the log also limits
// that memory.
func (s *snapshotLog) tick() {
	s.expire()
	switch {
	case s.view == nil:
		return
	case s.inUse() && s.usable():
		s.idle = 0
		return
	}
	if s.idle++; s.idle > 2*s.core.cfg.ElectionTicks {
		s.view, s.meta = nil, nil
	}
}

// Viewed receives the view that an ApplyTask took.
func (c *Core) Viewed(v *kv.View) {
	s := c.snap
	s.making, s.wanted = false, false
	if keep := s.inUse() && s.usable(); v.State().Index > 0 && !keep {
		s.view, s.idle = v, 0
		s.meta = &raftpb.Snapshot{Metadata: MetadataOf(v)}
		c.count.SnapshotsTaken++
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

// Install passes a received snapshot to raft. Raft installs it, unless it is too old.
func (c *Core) Install(m *raftpb.Message, view *kv.View) {
	c.received = append(c.received, view) // until the next Ready: two leaders may send snapshots
	c.Step(m)
}

// restore requests the installation of the snapshot that raft has chosen.
func (c *Core) restore(meta *raftpb.SnapshotMetadata, eff *Effects) {
	i := slices.IndexFunc(c.received, func(v *kv.View) bool { return v.State().Index == meta.GetIndex() })
	if i < 0 {
		panic(fmt.Sprintf("raft installs a snapshot at index %d that this node never received", meta.GetIndex()))
	}
	view := c.received[i]
	c.count.SnapshotsInstalled++
	c.confIndex = meta.GetIndex()
	c.restoring++
	c.membership = view.Membership()
	eff.Snapshot, eff.Membership = view, c.membership
	eff.Applies = append(eff.Applies, &ApplyTask{Restore: view}) // after older entries
	c.failPending(math.MaxUint64, ErrUnknownOutcome, eff)        // the snapshot may contain them
	c.abandonChange(ErrNotLeader, errChangeUnknown)
}

// logIsStale reports whether the log still holds what a leader's snapshot replaces. The store may install the
// snapshot before the WAL has it, and until then the log's entries at applied indexes may never have been committed.
func (c *Core) logIsStale() bool { return c.restoring > 0 }

// OpenSnapshot streams the snapshot that an outgoing MsgSnap describes. The caller must
// close the reader. Safe for concurrent use.
func (r *Replica) OpenSnapshot(m *raftpb.Message) (io.ReadCloser, error) {
	index := m.GetSnapshot().GetMetadata().GetIndex()
	view := r.view.Load()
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
	s.replica.onCore(func(c *Core) { c.Install(m, view) })
	return nil
}

// Abort discards the received data.
func (s *SnapshotSink) Abort() { s.decoder = nil }
