package replica

import (
	"bytes"

	"go.etcd.io/raft/v3/raftpb"
)

// sentWatermark records how far this leader has sent its log and its reads in a term. Followers
// can't acknowledge more. Raft doesn't check that (pitfall 14): it panics on an acknowledged
// read that it never sent, and stops committing when a majority acknowledges entries that
// don't exist.
type sentWatermark struct {
	term      uint64
	index     uint64 // of the last entry or snapshot sent
	readRound uint64 // sequence number that raft gave the last read
}

// record notes an outgoing message.
func (s *sentWatermark) record(m *raftpb.Message) {
	switch m.GetType() { //nolint:exhaustive // the rest is not confirmed by others
	case raftpb.MsgApp:
		s.forTerm(m.GetTerm()).index = max(s.index, m.GetIndex()+uint64(len(m.GetEntries())))
	case raftpb.MsgSnap:
		s.forTerm(m.GetTerm()).index = max(s.index, m.GetSnapshot().GetMetadata().GetIndex())
	case raftpb.MsgHeartbeat:
		s.forTerm(m.GetTerm()).readRound = max(s.readRound, readRoundOf(m))
	}
}

func (s *sentWatermark) forTerm(term uint64) *sentWatermark {
	if s.term != term {
		*s = sentWatermark{term: term}
	}
	return s
}

// covers reports whether a message acknowledges no more than was sent. Messages of
// earlier terms pass, because raft ignores them.
func (s *sentWatermark) covers(m *raftpb.Message) bool {
	if m.GetTerm() < s.term {
		return true
	}
	most := sentWatermark{}
	if m.GetTerm() == s.term {
		most = *s
	}
	switch m.GetType() { //nolint:exhaustive // the rest confirms nothing
	case raftpb.MsgAppResp:
		return m.GetReject() || m.GetIndex() <= most.index
	case raftpb.MsgHeartbeatResp:
		return readRoundOf(m) <= most.readRound
	}
	return true
}

// Problems after a power failure without fsync, or with an old copy of a data folder.
const (
	problemLostEntries = "this node lost entries that the leader counts on: another leader sends them again " +
		"(raftkv cluster transfer-leadership)"
	problemMajorityLostWrites = "a majority lost writes that this node has: save them (raftkv scan \"\" --read stale, with this node " +
		"as the only endpoint), then remove the node, and add it again under a new id with an empty folder"
)

// detectDivergentLeader reports whether m is from a leader that has another entry where this node has
// applied one. Only a power failure without fsync makes that possible. Raft would answer each append
// with the commit index, and the leader would send the same entries again at once (pitfall 25).
// Heartbeats of this leader are refused too, or this node would confirm reads of its own state.
func (c *core) detectDivergentLeader(m *raftpb.Message) bool {
	if m.GetType() == raftpb.MsgHeartbeat {
		return m.GetTerm() == c.divergentTerm
	}
	if m.GetType() != raftpb.MsgApp || m.GetTerm() < c.term || m.GetIndex() > c.applied || c.isLogStale() {
		return false
	}
	index, theirs := m.GetIndex(), m.GetLogTerm()
	if n := min(c.applied-index, uint64(len(m.GetEntries()))); n > 0 {
		index, theirs = index+n, m.GetEntries()[n-1].GetTerm()
	}
	own, err := c.log.Term(index)
	if err != nil || own == theirs && !c.entryDataDiffers(index, m) {
		return false
	}
	c.divergentTerm = m.GetTerm()
	return true
}

// entryDataDiffers reports whether an append has other data at an index than this node. The failure may also
// have taken votes, so that two leaders had the same term.
func (c *core) entryDataDiffers(index uint64, m *raftpb.Message) bool {
	if index == m.GetIndex() {
		return false
	}
	own, err := c.log.Entries(index, index+1, noLimit)
	return err == nil && !bytes.Equal(own[0].GetData(), m.GetEntries()[index-m.GetIndex()-1].GetData())
}
