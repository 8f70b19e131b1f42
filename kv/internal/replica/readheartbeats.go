package replica

import (
	"encoding/binary"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// readHedgeDelay is how long a ReadIndex round waits for the fastest voters before it also contacts
// the others.
const readHedgeDelay = 2 * time.Millisecond

// readHeartbeats reduces the cost of a ReadIndex round. It sends the round's heartbeats only to as
// many voters as a quorum requires, choosing those that responded first in the previous round. The
// other heartbeats are held, and sent only if there is no quorum after readHedgeDelay.
//
// Every node still receives one heartbeat per tick, because it would otherwise start an election.
type readHeartbeats struct {
	term         uint64
	lastSentTick map[uint64]uint64 // tick of the last heartbeat to each node
	ackedRound   uint64            // the latest round that any voter has acknowledged
	responders   []uint64          // the voters that acknowledged it, fastest first

	heldMessages
	heldRound  uint64 // the latest round of which a heartbeat was held
	acksNeeded int    // the number of followers that heldRound needs for a quorum
}

// hasQuorum reports whether the round whose heartbeats are held no longer needs them.
func (h *readHeartbeats) hasQuorum() bool {
	return h.ackedRound > h.heldRound || (h.ackedRound == h.heldRound && len(h.responders) >= h.acksNeeded)
}

// readRoundOf returns the sequence number that Raft gave the ReadIndex round of a heartbeat or
// heartbeat response, or 0 if it belongs to none. The numbers increase within a term.
func readRoundOf(m *raftpb.Message) uint64 {
	if len(m.GetContext()) < 8 {
		return 0
	}
	return binary.LittleEndian.Uint64(m.GetContext())
}

// recordResponse tracks the order in which voters acknowledge a round. It ignores other messages.
func (h *readHeartbeats) recordResponse(m *raftpb.Message, c *core) {
	round := readRoundOf(m)
	if m.GetType() != raftpb.MsgHeartbeatResp || round == 0 || m.GetTerm() != h.term {
		return
	}
	if !c.sent.covers(m) || !slices.Contains(c.membership.GetVoters(), m.GetFrom()) {
		return
	}

	if round > h.ackedRound {
		h.ackedRound = round
		h.responders = h.responders[:0]
	}
	if round == h.ackedRound && !slices.Contains(h.responders, m.GetFrom()) {
		h.responders = append(h.responders, m.GetFrom())
	}
}

// filter holds back the heartbeats that a quorum can do without, and returns the messages to send
// now. It modifies the slice in place.
func (h *readHeartbeats) filter(messages []*raftpb.Message, c *core) []*raftpb.Message {
	voters := c.membership.GetVoters()
	acksNeeded := len(voters) / 2 // together with the leader, this is a majority
	if isJoint(c.membership) || !slices.Contains(voters, c.cfg.ID) {
		acksNeeded = math.MaxInt // hold nothing back
	}

	return slices.DeleteFunc(messages, func(m *raftpb.Message) bool {
		if m.GetType() != raftpb.MsgHeartbeat {
			return false
		}
		if h.term != c.term {
			*h = readHeartbeats{term: c.term, lastSentTick: make(map[uint64]uint64)}
		}

		to := m.GetTo()
		round := readRoundOf(m)
		firstInTick := h.lastSentTick[to] != c.ticks
		neededForQuorum := len(h.responders) < acksNeeded || slices.Contains(h.responders[:acksNeeded], to)
		if firstInTick || round == 0 || neededForQuorum {
			h.lastSentTick[to] = c.ticks
			return false
		}

		if h.deadline.IsZero() || h.hasQuorum() {
			h.heldMessages = heldMessages{deadline: c.now.Add(readHedgeDelay)}
		}
		h.drop(to) // acknowledging a later round also confirms the earlier ones
		h.messages = append(h.messages, m)
		h.heldRound = round
		h.acksNeeded = acksNeeded
		return true
	})
}

// takeDue returns the held heartbeats if their round has not reached a quorum by the deadline.
func (h *readHeartbeats) takeDue(now time.Time) []*raftpb.Message {
	messages := h.heldMessages.takeDue(now)
	if h.hasQuorum() {
		return nil
	}
	return messages
}
