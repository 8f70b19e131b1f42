package replica

import (
	"encoding/binary"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// roundDelay is how long a read round waits for its quickest voters before it asks the others.
const roundDelay = 2 * time.Millisecond

// rounds sends the heartbeats of a read round to just enough voters for a quorum, first to the
// quickest of the last round. If they don't answer in time, it sends the others too. Every node
// still gets one heartbeat per tick, or it would stand for election.
type rounds struct {
	term  uint64
	told  map[uint64]uint64 // tick of the last heartbeat, by node
	round uint64            // the newest that was answered
	quick []uint64          // voters, in the order of their answers to it

	heldBack // of round last
	last     uint64
	others   int // voters that it needs
}

// over reports whether the last round has its quorum.
func (r *rounds) over() bool {
	return r.round > r.last || r.round == r.last && len(r.quick) >= r.others
}

// roundOf returns the number that raft gives a round, rising in a term; 0 for a heartbeat
// without one.
func roundOf(m *raftpb.Message) uint64 {
	if len(m.GetContext()) < 8 {
		return 0
	}
	return binary.LittleEndian.Uint64(m.GetContext())
}

// answered records the order of the voters' answers.
func (r *rounds) answered(m *raftpb.Message, c *Core) {
	round := roundOf(m)
	if m.GetType() != raftpb.MsgHeartbeatResp || round == 0 || m.GetTerm() != r.term || !c.sent.confirms(m) ||
		!slices.Contains(c.membership.GetVoters(), m.GetFrom()) {
		return
	}
	if round > r.round {
		r.round, r.quick = round, r.quick[:0]
	}
	if round == r.round && !slices.Contains(r.quick, m.GetFrom()) {
		r.quick = append(r.quick, m.GetFrom())
	}
}

// hold returns the messages to send now.
func (r *rounds) hold(ms []*raftpb.Message, c *Core) []*raftpb.Message {
	voters := c.membership.GetVoters()
	others := len(voters) / 2 // with the leader a majority
	if joint(c.membership) || !slices.Contains(voters, c.cfg.ID) {
		others = math.MaxInt
	}
	return slices.DeleteFunc(ms, func(m *raftpb.Message) bool {
		if m.GetType() != raftpb.MsgHeartbeat {
			return false
		}
		if r.term != c.term {
			*r = rounds{term: c.term, told: make(map[uint64]uint64)}
		}
		to, round := m.GetTo(), roundOf(m)
		if r.told[to] != c.ticks || round == 0 ||
			len(r.quick) < others || slices.Contains(r.quick[:others], to) {
			r.told[to] = c.ticks
			return false
		}
		if r.due.IsZero() || r.over() {
			r.heldBack = heldBack{due: c.now.Add(roundDelay)}
		}
		// A later round confirms the earlier ones, too.
		r.drop(to)
		r.messages, r.last, r.others = append(r.messages, m), round, others
		return true
	})
}

// take returns the messages of a round that was not answered in time.
func (r *rounds) take(now time.Time) []*raftpb.Message {
	ms := r.heldBack.take(now)
	if r.over() {
		return nil
	}
	return ms
}
