package replica

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/internal/testutil"
)

// TestRandomLateRounds adds late responses to the schedule of TestRandomLeases. Those that confirm
// ReadIndex rounds take up to three election timeouts, and still arrive after their link has broken. A
// leader thus goes on confirming rounds while its successor acknowledges writes.
func TestRandomLateRounds(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, "it has a single goroutine")
	fixed := testutil.SeedsFrom(1, 18)
	var total lateCounts
	ranAllFixed := testutil.ForSeeds(t, fixed, 180, func(t *testing.T, seed uint64) {
		env := &lateCluster{counts: &total}
		env.testCluster = votingCluster(t, 3+2*int(seed/2%2), 5+5*int(seed%7%2), seed)
		env.chooseLoops(seed)
		for _, n := range env.nodes {
			n.setInflightReadRounds([]int{1, 2, 16}[seed%3])
		}
		for range 20000 {
			env.step()
			env.checkLeases()
		}
		env.healAndVerify()
	})
	t.Logf("%+v", total)
	if ranAllFixed { // new seeds may miss the rarest cases by chance
		assert.GreaterOrEqual(t, total.onLeader, len(fixed))
		assert.Positive(t, total.onFollower)
		assert.Positive(t, total.withLease)
		assert.Positive(t, total.afterSuccessor)
		assert.Positive(t, total.inLaterTerm)
	}
}

// lateCounts counts what became of late responses.
type lateCounts struct {
	onLeader, onFollower int // confirmed an overdue round
	withLease            int // of those, extended a lease
	afterSuccessor       int // of those, came when another node had become leader
	inLaterTerm          int // reached a node that had moved on to a later term
}

// lateCluster is a leaseCluster that delays the responses to ReadIndex rounds.
type lateCluster struct {
	leaseCluster

	delay   time.Duration
	delayed []delayedMessage // sorted by due
	counts  *lateCounts
}

type delayedMessage struct {
	message *raftpb.Message
	due     time.Time
}

func (env *lateCluster) step() {
	if env.rng.IntN(1000) == 0 {
		// The retry timer adapts, so only a sudden delay makes a round late while it can still yield a lease.
		longest := []int{1, env.electionTicks / 2, 3 * env.electionTicks}[env.rng.IntN(3)]
		env.delay = time.Duration(env.rng.Int64N(int64(longest) * int64(env.nodes[0].core.cfg.Tick)))
	}
	env.leaseCluster.step()

	env.inFlight = slices.DeleteFunc(env.inFlight, func(m *raftpb.Message) bool {
		if env.isCut(m) || !env.nodes[m.GetTo()-1].confirmsRound(m) {
			return false
		}
		due := env.now.Add(env.delay)
		i, _ := slices.BinarySearchFunc(env.delayed, due.Add(1), func(d delayedMessage, t time.Time) int {
			return d.due.Compare(t)
		})
		env.delayed = slices.Insert(env.delayed, i, delayedMessage{message: m, due: due})
		return true
	})
	for len(env.delayed) > 0 && !env.delayed[0].due.After(env.now) {
		env.receiveLate(env.delayed[0].message)
		env.delayed = env.delayed[1:]
	}
}

// receiveLate delivers a delayed response and counts its effect.
func (env *lateCluster) receiveLate(m *raftpb.Message) {
	c := env.nodes[m.GetTo()-1].core
	if m.GetTerm() < c.term {
		env.counts.inLaterTerm++
	}
	overdue := slices.Clone(c.reads.rounds[:c.reads.overdue])
	expiry := c.leaseExpiry()
	env.receive(m)
	if !slices.ContainsFunc(overdue, func(r readRound) bool { return c.now.Sub(r.start) == c.reads.roundTrip }) {
		return
	}

	if c.leader == c.cfg.ID {
		env.counts.onLeader++
	} else {
		env.counts.onFollower++
	}
	if c.leaseExpiry().After(expiry) && c.leaseExpiry().After(c.now) {
		env.counts.withLease++
	}
	if slices.Max(slices.Collect(maps.Keys(env.leaders))) > c.term {
		env.counts.afterSuccessor++
	}
}
