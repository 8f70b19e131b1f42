package replica

import (
	"encoding/binary"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

// snapshotTransfer tracks a follower from its MsgSnap until it has caught up with the entries after
// that snapshot. The log retains those entries meanwhile; see core.log. A transfer is guarded by
// Replica.coreLock, and the transport only gets its view, which is immutable. It has three states:
//
//	sending      view != nil, sending    the transport has the MsgSnap
//	waiting      view != nil, !sending   for the follower's acknowledgment, or for Raft to retry
//	catching up  view == nil             the follower has the snapshot and continues from the log
//
// The acknowledgment may overtake the transport's report, so sending can still be set in the last state.
type snapshotTransfer struct {
	// view is the snapshot, until updateTransfers finds that the follower's Match has reached index.
	//
	// Invariant: if view != nil, then index == view.State().Index and FirstIndex <= index+1. A
	// compaction past index abandons the transfer. Otherwise the follower would install a snapshot only
	// to need another, and the view could keep any amount of overwritten values in memory.
	view  *kv.View
	index uint64

	size    uint64 // see snapshotStorage.viewSize
	sending bool   // whether the transport has yet to report a result
	endedAt uint64 // the tick of that report

	isSuperseded bool // whether Raft asked for a newer snapshot when this one was last offered
}

// startTransfer chooses the snapshot that an outgoing MsgSnap describes, and records its transfer.
//
// Raft does not say for whom it requests a snapshot, but accepts any from which the log continues. A
// follower that has not acknowledged its last snapshot gets the same again, so that it can resume.
func (s *snapshotStorage) startTransfer(m *raftpb.Message) {
	t := s.transfers[m.GetTo()]
	if t.view == nil {
		if !s.isViewUsable() {
			return // OpenSnapshot fails, and Raft retries
		}
		t = snapshotTransfer{view: s.view, index: s.view.State().Index, size: s.viewSize}
	}
	t.sending = true
	t.isSuperseded = t.index < m.GetSnapshot().GetMetadata().GetIndex()
	s.transfers[m.GetTo()] = t
	s.viewOffered = true
	m.Snapshot = &raftpb.Snapshot{Metadata: MetadataOf(t.view)}
	// A follower that starts from the beginning gets the latest view, which deletes may have made smaller
	// than t.view; see releaseIfSuperseded.
	m.Context = binary.AppendVarint(nil, s.encodedSize)
}

// AnnouncedSize returns the size in bytes of the snapshot that the recipient of a MsgSnap needs room
// for. It travels in the message's context, which Raft does not use.
func AnnouncedSize(m *raftpb.Message) int64 {
	size, _ := binary.Varint(m.GetContext())
	return size
}

// releaseIfSuperseded releases a snapshot that was offered again only so that the follower could
// resume it. A follower that has to start over, as after a restart, would also need all the entries
// since the first attempt, which the hard limit has no room for.
func (s *snapshotStorage) releaseIfSuperseded(id uint64) {
	if s.transfers[id].isSuperseded {
		delete(s.transfers, id)
	}
}

// viewFor returns the snapshot that an outgoing MsgSnap describes, or nil if it has been released.
func (s *snapshotStorage) viewFor(m *raftpb.Message) *kv.View {
	if t := s.transfers[m.GetTo()]; t.index == m.GetSnapshot().GetMetadata().GetIndex() {
		return t.view
	}
	return nil
}

// finishSending records that the transport is done with the snapshot for a peer. Even after a
// success, only the peer's acknowledgment shows that it has installed the snapshot.
func (s *snapshotStorage) finishSending(id uint64) {
	if t, ok := s.transfers[id]; ok {
		t.sending = false
		t.endedAt = s.core.ticks
		s.transfers[id] = t
	}
}

// abandonTransfer releases the snapshot for a peer, and stops sending it.
func (s *snapshotStorage) abandonTransfer(id uint64) {
	if t := s.transfers[id]; t.sending && t.view != nil {
		s.abandoned = append(s.abandoned, id)
	}
	delete(s.transfers, id)
}

// updateTransfers releases the snapshots that have been acknowledged, and ends the transfers whose
// follower has caught up, has been gone for Config.SnapshotResumeWindow, or can no longer continue
// from the log.
func (s *snapshotStorage) updateTransfers() {
	c := s.core
	first, _ := s.FirstIndex()
	window := uint64(c.cfg.SnapshotResumeWindow / max(1, c.cfg.Tick))
	for id, t := range s.transfers {
		p, isFollower := c.progressOf(id)
		if p.Match >= t.index {
			t.view = nil
			s.transfers[id] = t
		}

		// The follower may still lack the latest entries, which can exceed the usual hard limit.
		isDone := t.view == nil && c.isCaughtUp(p) && c.logBytes() <= c.cfg.LogSize
		isSilent := !isFollower || p.SilentTicks > window
		isGone := isSilent && !t.sending && c.ticks-t.endedAt > window
		switch {
		case isDone, isGone:
			delete(s.transfers, id)
		case max(t.index, p.Match)+1 < first:
			s.abandonTransfer(id)
		}
	}
}

// isSendingOutdated reports whether a snapshot is being sent that is older than the store.
func (s *snapshotStorage) isSendingOutdated() bool {
	for _, t := range s.transfers {
		if t.sending && t.index < s.core.applied {
			return true
		}
	}
	return false
}
