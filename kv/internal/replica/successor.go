package replica

import (
	"cmp"
	"slices"
	"time"
)

// maxSilentTicks is the longest silence of a follower that responds to every heartbeat: one tick for
// the heartbeat and one for its response.
const maxSilentTicks = 2

// candidate is what a leader knows about a voter that could succeed it.
type candidate struct {
	Progress

	isCaughtUp bool // whether it has all entries that were committed more than a tick or two ago
	hasFailed  bool // whether it has recently failed as leader
	ackLatency time.Duration
}

// successors returns the live voters that could take over from this leader, best first. Every
// transfer whose target the leader chooses uses this order.
func (c *core) successors() []uint64 {
	var candidates []candidate
	c.visitProgress(func(p Progress) {
		if p.RecentActive && p.ID != c.cfg.ID && slices.Contains(c.membership.GetVoters(), p.ID) {
			candidates = append(candidates, candidate{
				Progress:   p,
				isCaughtUp: p.Match >= c.tickCommits[1],
				hasFailed:  c.now.Sub(c.handover.failedAt[p.ID]) < handoverMemory,
				ackLatency: c.ackMonitor.latency(p.ID, c.now),
			})
		}
	})
	return rankCandidates(candidates)
}

// rankCandidates sorts candidates, best first, and returns their IDs. The best is the one that
// acknowledges appends soonest, among those that respond to heartbeats, have caught up and have not
// recently failed as leader. The length of the log says little, because all logs are equally long
// whenever writes pause.
func rankCandidates(candidates []candidate) (ids []uint64) {
	slices.SortStableFunc(candidates, func(a, b candidate) int {
		bySilence := cmp.Compare(max(a.SilentTicks, maxSilentTicks), max(b.SilentTicks, maxSilentTicks))
		byLog := cmp.Compare(b.Match, a.Match)
		switch {
		case bySilence != 0:
			return bySilence
		case !a.isCaughtUp || !b.isCaughtUp:
			return byLog
		case a.hasFailed && !b.hasFailed:
			return 1
		case b.hasFailed && !a.hasFailed:
			return -1
		}
		return cmp.Or(cmp.Compare(a.ackLatency, b.ackLatency), byLog)
	})
	for _, c := range candidates {
		ids = append(ids, c.ID)
	}
	return ids
}
