package replica

import (
	"bytes"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// Values of Status.Problem. Both can result from a power failure without fsync, or from restoring
// an old copy of a data directory.
const (
	problemLostEntries = "this node lost entries that it had acknowledged to the leader: " +
		"run raftkv cluster transfer-leadership so that a new leader sends them again"
	problemMajorityLostWrites = "a majority lost writes that this node still has: " +
		`back them up (raftkv scan "" --read stale, with this node as the only endpoint), ` +
		"then remove the node and add it again under a new ID with an empty data directory"
)

// validateMessage reports whether a message from a peer is consistent with this node's state and
// can be passed to Raft. If not, it records the rejection. It also keeps c.problem up to date.
func (c *core) validateMessage(m *raftpb.Message) bool {
	isHeartbeat := m.GetType() == raftpb.MsgHeartbeat
	if isHeartbeat {
		// A leader never sends a commit index beyond the entries that this node has acknowledged.
		// If it does, this node has lost part of its log, and Raft would panic (pitfalls "Step
		// trusts its input" and "A node that lost its data can vote twice").
		if last, _ := c.log.LastIndex(); m.GetCommit() > last {
			c.problem = problemLostEntries
			c.rejectMessage(m, problemLostEntries, "commit", m.GetCommit(), "last", last)
			return false
		}
	}
	if c.detectDivergentLeader(m) {
		c.problem = problemMajorityLostWrites
		c.rejectMessage(m, problemMajorityLostWrites, "applied", c.applied)
		return false
	}
	if isHeartbeat {
		c.problem = ""
	}

	if !c.sent.covers(m) {
		c.rejectMessage(m, "it acknowledges something that was never sent", "index", m.GetIndex(), "sent", c.sent.index)
		return false
	}
	return true
}

// rejectionLogInterval is the minimum time between two log lines about rejected messages.
const rejectionLogInterval = 10 * time.Second

// rejectMessage counts a message that no correct peer would send, and logs it with rate limiting.
func (c *core) rejectMessage(m *raftpb.Message, reason string, details ...any) {
	c.counters.MessagesRejected++
	if c.now.Sub(c.lastRejectionLog) < rejectionLogInterval {
		return
	}
	c.lastRejectionLog = c.now
	attrs := append([]any{"reason", reason, "from", m.GetFrom(), "type", m.GetType()}, details...)
	c.cfg.Logger.Warn("rejected a Raft message", attrs...)
}

// sentWatermark records the highest log index and ReadIndex round that this leader has sent in a
// term. No correct follower can acknowledge more than that, but Raft does not check (pitfall "Step
// trusts its input"). It panics on the acknowledgment of a round that it never started, and stops
// committing if a quorum acknowledges entries that do not exist.
type sentWatermark struct {
	term      uint64
	index     uint64 // of the last entry or snapshot sent
	readRound uint64 // see readRoundOf
}

// initialWatermark returns the watermark of a node that starts with the given hard state. It belongs to
// the first term in which the node cannot have led. What it sent before is unknown, and its log is no
// bound, because a leader sends entries before it has written them.
func initialWatermark(id uint64, hs *raftpb.HardState) sentWatermark {
	if hs.GetVote() == id {
		return sentWatermark{term: hs.GetTerm() + 1}
	}
	return sentWatermark{term: hs.GetTerm()}
}

// record raises the watermark to cover an outgoing message.
func (s *sentWatermark) record(m *raftpb.Message) {
	switch m.GetType() { //nolint:exhaustive // other types are not acknowledged
	case raftpb.MsgApp:
		s.setTerm(m.GetTerm())
		s.index = max(s.index, m.GetIndex()+uint64(len(m.GetEntries())))
	case raftpb.MsgSnap:
		s.setTerm(m.GetTerm())
		s.index = max(s.index, m.GetSnapshot().GetMetadata().GetIndex())
	case raftpb.MsgHeartbeat:
		s.setTerm(m.GetTerm())
		s.readRound = max(s.readRound, readRoundOf(m))
	}
}

// setTerm resets the watermark if it belongs to a different term.
func (s *sentWatermark) setTerm(term uint64) {
	if s.term != term {
		*s = sentWatermark{term: term}
	}
}

// inTerm returns the watermark for a term, which is zero if nothing has been sent in that term.
func (s *sentWatermark) inTerm(term uint64) sentWatermark {
	if s.term != term {
		return sentWatermark{}
	}
	return *s
}

// covers reports whether an incoming message acknowledges no more than was sent. Messages from
// earlier terms always pass. This node will never lead those again, so Raft ignores them.
func (s *sentWatermark) covers(m *raftpb.Message) bool {
	if m.GetTerm() < s.term {
		return true
	}
	limit := s.inTerm(m.GetTerm())
	switch m.GetType() { //nolint:exhaustive // other types acknowledge nothing
	case raftpb.MsgAppResp:
		return m.GetReject() || m.GetIndex() <= limit.index
	case raftpb.MsgHeartbeatResp:
		return readRoundOf(m) <= limit.readRound
	}
	return true
}

// detectDivergentLeader reports whether m is from a leader whose log conflicts with an entry that
// this node has already applied. That can only happen if a majority lost committed writes, as in a
// power failure without fsync.
//
// Raft would respond to each append with its commit index, and the leader would resend the same
// entries in a tight loop (pitfall "Lost commits cause a tight loop of appends"). The leader's term
// is remembered so that its heartbeats are rejected too, because this node would otherwise serve
// linearizable reads from its own state.
func (c *core) detectDivergentLeader(m *raftpb.Message) bool {
	if m.GetType() == raftpb.MsgHeartbeat {
		return m.GetTerm() == c.divergentTerm
	}
	if m.GetType() != raftpb.MsgApp || m.GetTerm() < c.term {
		return false
	}
	if m.GetIndex() > c.applied || c.isLogStale() {
		return false
	}

	// Compare the logs at the highest applied index that the append covers.
	index := m.GetIndex()
	leaderTerm := m.GetLogTerm()
	if n := min(c.applied-index, uint64(len(m.GetEntries()))); n > 0 {
		index += n
		leaderTerm = m.GetEntries()[n-1].GetTerm()
	}
	localTerm, err := c.log.Term(index)
	if err != nil {
		return false
	}
	if localTerm == leaderTerm && !c.entryDataDiffers(index, m) {
		return false
	}
	c.divergentTerm = m.GetTerm()
	return true
}

// entryDataDiffers reports whether the append m has different data at index than the local log.
// Comparing terms is not enough: if votes were lost too, two leaders may have had the same term.
func (c *core) entryDataDiffers(index uint64, m *raftpb.Message) bool {
	if index == m.GetIndex() {
		return false // m only carries the term of this entry
	}
	local, err := c.log.Entries(index, index+1, noLimit)
	return err == nil && !bytes.Equal(local[0].GetData(), m.GetEntries()[index-m.GetIndex()-1].GetData())
}
