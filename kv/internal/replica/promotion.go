package replica

import (
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// catchUpRounds decides when learners may become voters. If the quorum needs a new voter, writes stop
// until it has received its backlog, so that must be as small as it will get.
//
// Under load, a learner always lacks the entries of the last round trip, and neither their number nor their
// size tells them from a backlog. The leader therefore times rounds, as in section 4.2.1 of Ongaro's
// dissertation. A round lasts until the learners have all that the log held at its start. Rounds get
// shorter while they catch up, and longer while they fall behind. They keep up once a round takes
// as long as an earlier one or slightly longer, or almost no time at all.
type catchUpRounds struct {
	target    uint64 // the last index at the start of the current round
	startedAt time.Time
	durations []time.Duration // of the earlier rounds that took at most an election timeout
}

// startRound starts the next round of the change in progress.
func (c *core) startRound() {
	c.change.rounds.target, _ = c.log.LastIndex()
	c.change.rounds.startedAt = c.now
}

// finishRound records the duration of a round, and reports whether it shows that the learners keep up.
// A round that is slightly shorter does not show that: if the load nearly fills the link, even a large
// backlog shrinks only a little in each round.
func (r *catchUpRounds) finishRound(now time.Time, cfg *Config) (keepsUp bool) {
	duration := now.Sub(r.startedAt)
	if duration > cfg.electionTimeout() {
		return false
	}
	repeats := func(earlier time.Duration) bool { return earlier <= duration && duration <= earlier+cfg.Tick/2 }
	if repeats(0) || slices.ContainsFunc(r.durations, repeats) {
		return true
	}
	r.durations = append(r.durations, duration)
	return false
}

// advanceRounds reports whether the learners that request promotes, if any, may become voters now.
func (c *core) advanceRounds(request *raftpb.ConfChangeV2) (mayPromote bool) {
	for !mayPromote && c.describeLaggingLearner(request) == "" {
		mayPromote = c.change.rounds.finishRound(c.now, &c.cfg)
		c.startRound()
	}
	return mayPromote
}

// mayEndRound reports whether a message may complete a round for which a change is waiting.
func (c *core) mayEndRound(m *raftpb.Message) bool {
	return c.change != nil && isAcknowledgment(m) && m.GetIndex() >= c.change.rounds.target &&
		slices.Contains(c.membership.GetLearners(), m.GetFrom())
}

// describeLaggingLearner describes a learner that request promotes, and that has not completed the
// current round. It returns "" if there is none.
func (c *core) describeLaggingLearner(request *raftpb.ConfChangeV2) (description string) {
	last, _ := c.log.LastIndex()
	c.visitProgress(func(p Progress) {
		promoted := slices.ContainsFunc(request.GetChanges(), func(s *raftpb.ConfChangeSingle) bool {
			return s.GetType() == raftpb.ConfChangeAddNode && s.GetNodeId() == p.ID
		})
		if promoted && !p.hasReached(c.change.rounds.target) {
			description = fmt.Sprintf("node %d has not caught up: it is at index %d of %d; %s",
				p.ID, p.Match, last, p.CatchUpAdvice())
		}
	})
	return description
}

// CatchUpAdvice tells an operator what to do about a node that has not caught up. It is never empty.
func (p Progress) CatchUpAdvice() string {
	switch {
	case !p.RecentActive:
		return "it does not respond: " + unresponsiveRemedy
	case p.Problem != "":
		return p.Problem
	}
	return "give it more time. If it stays behind, reduce the write rate, or speed up its link, disk or snapshot-rate"
}

const unresponsiveRemedy = "check that it is running and that the leader can reach it"
