package replica

import (
	"cmp"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// failover is the state of a follower that suspects that its leader has crashed, and holds an
// election without waiting for the election timeout. The zero value suspects nothing.
//
// # Safety
//
// The suspicion may be wrong, because a proxy or a firewall can make a live leader look crashed.
// Raft is safe whenever elections happen, but a lease is not (pitfall "ForgetLeader is not enough
// for a fast failover"). The follower therefore does nothing until it is no longer bound by a
// promise; see lease.
//
// # Stability
//
// The election starts with a pre-vote, which only nodes that share the suspicion grant. A minority
// therefore can't depose the leader, and follows it again at its next message.
//
// # Choosing a candidate
//
// All followers notice a crash at about the same time, so they would split the vote. Raft avoids
// that with random timeouts, which have to be much longer than a round trip. Here every follower
// requests pre-votes at once, and supports only the best candidate that it knows of: the one with
// the longest log, and among those the one with the lowest ID. The others drop out.
//
// All of this ends when the election timeout expires, unless a promise has left too little of it; see
// failoverDeadline. If the best candidate can't win, for example because it receives no messages, Raft
// then elects a leader as usual.
type failover struct {
	suspected bool
	started   bool // whether the election has started

	// favorite is the MsgPreVote of the best candidate so far, which may be this node. It is nil until
	// there is one.
	favorite     *raftpb.Message
	campaignTick uint64 // tick at which this node campaigns again, unless it favors another
	retryTicks   uint64 // how long each step of the current attempt may take; doubles with each attempt
}

// SuspectCrash reports that a peer appears to have crashed. It has no effect unless this node
// follows that peer.
func (c *core) SuspectCrash(id uint64) { c.receive(peerEvent{suspect: id}) }

func (c *core) suspectCrash(id uint64) {
	if s := c.rn.BasicStatus(); s.RaftState == raft.StateFollower && s.Lead == id && !c.failover.suspected {
		c.failover = failover{suspected: true}
		c.counters.LeadersSuspected++
		c.cfg.Logger.Info("the leader appears to have crashed", "leader", id,
			"waiting-for-lease", c.ticks < c.promisedUntil)
	}
}

// advanceFailover starts, retries or ends the election that follows a suspicion.
func (c *core) advanceFailover() {
	f := &c.failover
	if !f.suspected || c.ticks < c.promisedUntil {
		return
	}
	s := c.rn.BasicStatus()
	// A leadership transfer can start an election while this node is waiting.
	overtaken := !f.started && s.Lead == raft.None
	if c.ticks >= c.failoverDeadline() || s.RaftState == raft.StateLeader || overtaken {
		*f = failover{}
		return
	}

	if !f.started {
		f.started = true
		_ = c.rn.ForgetLeader() // can only fail with raft.ReadOnlyLeaseBased
	}
	if c.ticks >= f.campaignTick && !f.favorsOtherThan(c.cfg.ID) {
		f.retryTicks = max(2*f.retryTicks, c.cfg.firstRetryTicks())
		c.postponeRetry()
		_ = c.rn.Campaign() // Raft ignores this on a learner
	}
}

// minRetryTicks leaves at least two whole ticks for a step of an election.
const minRetryTicks = 3

// firstRetryTicks returns how long each step of the first attempt may take.
func (c *Config) firstRetryTicks() uint64 { return uint64(max(minRetryTicks, c.ElectionTicks/4)) }

// failoverDeadline returns the tick at which the election is left to Raft. A promise that has just been
// renewed lasts for the whole election timeout, and Raft would add a random part of another. The
// deadline therefore leaves time for an attempt and a retry after the promise.
func (c *core) failoverDeadline() uint64 {
	return max(c.noVoteBefore, c.promisedUntil+2*c.cfg.firstRetryTicks())
}

// postponeRetry is called at each step of this node's campaign: the pre-vote, the fsync of the new
// term, and the vote. A retry would abort a campaign that is merely slow.
func (c *core) postponeRetry() {
	if f := &c.failover; f.started {
		f.campaignTick = c.ticks + f.retryTicks
	}
}

// filterPreVote reports whether Raft should see a message from a peer. During the election it holds
// back the pre-votes for all candidates but the favorite.
func (c *core) filterPreVote(m *raftpb.Message) bool {
	f := &c.failover
	// A request for an earlier term and a rejection tell one of the two nodes the current term.
	if !f.started || m.GetReject() || m.GetTerm() <= c.rn.BasicStatus().GetTerm() {
		return true
	}
	switch m.GetType() { //nolint:exhaustive // other types are not affected
	case raftpb.MsgPreVoteResp:
		return !f.favorsOtherThan(c.cfg.ID)
	case raftpb.MsgPreVote:
		f.consider(m)
		if f.favorite.GetFrom() == c.cfg.ID && c.rn.BasicStatus().RaftState != raft.StateCandidate {
			// The sender may have noticed the crash only after it rejected this node's request.
			_ = c.rn.Campaign()
		}
		return !f.favorsOtherThan(m.GetFrom())
	}
	return true
}

// consider makes the sender of a MsgPreVote the favorite if it is the best candidate so far.
func (f *failover) consider(m *raftpb.Message) {
	best := f.favorite
	if !f.started {
		return
	}
	if best == nil || cmp.Or(
		cmp.Compare(m.GetLogTerm(), best.GetLogTerm()),
		cmp.Compare(m.GetIndex(), best.GetIndex()),
		cmp.Compare(best.GetFrom(), m.GetFrom()),
	) > 0 {
		f.favorite = m
	}
}

// favorsOtherThan reports whether there is a better candidate than the given node.
func (f *failover) favorsOtherThan(id uint64) bool {
	return f.favorite != nil && f.favorite.GetFrom() != id
}
