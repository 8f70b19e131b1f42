package replica

import (
	"encoding/binary"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// readHedgeDelay is how long a read round waits for its quickest voters before it asks the others.
const readHedgeDelay = 2 * time.Millisecond

// readHeartbeats sends the heartbeats of a read round to just enough voters for a quorum, first to the
// quickest of the last round. If they don't answer in time, it sends the others too. Every node
// still gets one heartbeat per tick, or it would stand for election.
type readHeartbeats struct {
	term         uint64
	lastSentTick map[uint64]uint64 // tick of the last heartbeat, by node
	ackedRound   uint64            // the newest that was answered
	responders   []uint64          // voters, in the order of their answers to it

	heldMessages // of round last
	heldRound    uint64
	acksNeeded   int // voters that it needs
}

// hasQuorum reports whether the last round has its quorum.
func (r *readHeartbeats) hasQuorum() bool {
	return r.ackedRound > r.heldRound || r.ackedRound == r.heldRound && len(r.responders) >= r.acksNeeded
}

// readRoundOf returns the number that raft gives a round, rising in a term; 0 for a heartbeat
// without one.
func readRoundOf(m *raftpb.Message) uint64 {
	if len(m.GetContext()) < 8 {
		return 0
	}
	return binary.LittleEndian.Uint64(m.GetContext())
}

// recordResponse records the order of the voters' answers.
func (r *readHeartbeats) recordResponse(m *raftpb.Message, c *core) {
	round := readRoundOf(m)
	if m.GetType() != raftpb.MsgHeartbeatResp || round == 0 || m.GetTerm() != r.term || !c.sent.covers(m) ||
		!slices.Contains(c.membership.GetVoters(), m.GetFrom()) {
		return
	}
	if round > r.ackedRound {
		r.ackedRound, r.responders = round, r.responders[:0]
	}
	if round == r.ackedRound && !slices.Contains(r.responders, m.GetFrom()) {
		r.responders = append(r.responders, m.GetFrom())
	}
}

// filter returns the messages to send now.
func (r *readHeartbeats) filter(ms []*raftpb.Message, c *core) []*raftpb.Message {
	voters := c.membership.GetVoters()
	others := len(voters) / 2 // with the leader a majority
	if isJoint(c.membership) || !slices.Contains(voters, c.cfg.ID) {
		others = math.MaxInt
	}
	return slices.DeleteFunc(ms, func(m *raftpb.Message) bool {
		if m.GetType() != raftpb.MsgHeartbeat {
			return false
		}
		if r.term != c.term {
			*r = readHeartbeats{term: c.term, lastSentTick: make(map[uint64]uint64)}
		}
		to, round := m.GetTo(), readRoundOf(m)
		if r.lastSentTick[to] != c.ticks || round == 0 ||
			len(r.responders) < others || slices.Contains(r.responders[:others], to) {
			r.lastSentTick[to] = c.ticks
			return false
		}
		if r.deadline.IsZero() || r.hasQuorum() {
			r.heldMessages = heldMessages{deadline: c.now.Add(readHedgeDelay)}
		}
		// A later round confirms the earlier ones, too.
		r.drop(to)
		r.messages, r.heldRound, r.acksNeeded = append(r.messages, m), round, others
		return true
	})
}

// takeDue returns the messages of a round that was not answered in time.
func (r *readHeartbeats) takeDue(now time.Time) []*raftpb.Message {
	ms := r.heldMessages.takeDue(now)
	if r.hasQuorum() {
		return nil
	}
	return ms
}
