package replica

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/internal/testutil"
)

func (n *testNode) abandon(bytes int64) Abandoned {
	return n.core.AbandonRecoveries(bytes, n.store.State().Revision)
}

// slowCluster is a cluster in which some followers receive heartbeats, but no entries or snapshots.
type slowCluster struct {
	*testCluster
	lead *testNode
	slow []uint64
}

func newSlowCluster(t *testing.T, count int, slow ...uint64) *slowCluster {
	t.Helper()
	env := formedCluster(t, count)
	env.nodes[0].core.cfg.LogSize = 1 << 30
	return &slowCluster{testCluster: env, lead: env.nodes[0], slow: slow}
}

// run ticks the leader, which proposes the given number of writes in each tick.
func (c *slowCluster) run(ticks, writes int) {
	isStuck := func(m *raftpb.Message) bool {
		return slices.Contains(c.slow, m.GetTo()) && (m.GetType() == raftpb.MsgSnap || len(m.GetEntries()) > 0)
	}
	for range ticks {
		c.now = c.now.Add(c.lead.cfg.Tick)
		c.lead.core.Tick()
		c.lead.propose(writes)
		for c.runWithoutTicks(isStuck) {
			c.inFlight = c.inFlight[1:]
		}
	}
}

// startTransfers makes the leader send its current state to the slow followers.
func (c *slowCluster) startTransfers() {
	c.t.Helper()
	c.run(3, 1)
	c.run(3, 0)
	require.True(c.t, c.lead.abandon(0).Released)
	c.run(5, 0)
	require.Len(c.t, c.lead.core.snapshots.transfers, len(c.slow))
}

// abandonTransfers changes the store, and expects memory pressure to end all transfers.
func (c *slowCluster) abandonTransfers() {
	c.t.Helper()
	c.run(3, 1)
	require.True(c.t, c.lead.HoldsSnapshot())
	require.ElementsMatch(c.t, c.slow, c.lead.abandon(math.MaxInt64).Peers)
	for _, id := range c.slow {
		c.lead.core.ReportSnapshot(id, false)
	}
}

func TestAbandonedTransfersBackOffUntilTheLoadEnds(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, onlyChecksTiming)
	c := newSlowCluster(t, 5, 4, 5)
	leader := c.lead.core
	leader.cfg.Tick = 100 * time.Millisecond
	c.startTransfers()
	for _, want := range []float64{5, 10, 20, 30, 30} {
		c.abandonTransfers()
		require.Nil(t, leader.snapshots.view)
		require.Equal(t, leader.applied, c.lead.compactedIndex())

		var waited time.Duration
		for ; len(leader.snapshots.transfers) == 0 && waited < time.Minute; waited += leader.cfg.Tick {
			c.run(1, 1)
			require.Less(t, leader.applied-c.lead.compactedIndex(), uint64(30), "entries retained during the backoff")
		}
		assert.InDelta(t, want, waited.Seconds(), 0.5)
		assert.Equal(t, map[uint64]string{4: problemLogReleased, 5: problemLogReleased}, leader.compactedPast)
	}

	c.abandonTransfers()
	c.slow = nil
	c.run(3*c.electionTicks, 0)
	for _, n := range c.nodes {
		assert.Equal(t, c.lead.store.View().Hash(), n.store.View().Hash())
	}
	assert.Empty(t, leader.compactedPast)
	assert.Empty(t, leader.recoveries.backoffs)
}

func TestPressureSparesTheSnapshotOfAnUnchangedStore(t *testing.T) {
	c := newSlowCluster(t, 3, 3)
	c.startTransfers()
	assert.Zero(t, c.lead.abandon(0))
	assert.False(t, c.lead.HoldsSnapshot())

	// Entries that change no key, such as those of sessions, count only by their own size.
	revision := c.lead.store.State().Revision
	c.run(3, 1)
	size := int64(c.lead.core.logBytes())
	assert.Zero(t, c.lead.core.AbandonRecoveries(size+1, revision))
	assert.Equal(t, c.slow, c.lead.core.AbandonRecoveries(size, revision).Peers)
}

func TestPressureSparesAFollowerThatTheQuorumNeeds(t *testing.T) {
	c := newSlowCluster(t, 3, 3)
	c.startTransfers()
	c.run(3, 1)
	c.partitioned = 2
	c.run(c.electionTicks+1, 1)
	assert.Zero(t, c.lead.abandon(0))
	assert.True(t, c.lead.core.snapshots.isViewUsable())
}

func TestBackoffEndsWhenTheQuorumNeedsTheFollower(t *testing.T) {
	c := newSlowCluster(t, 3, 3)
	c.startTransfers()
	c.abandonTransfers()
	committed := c.lead.core.committed
	c.partitioned = 2
	c.slow = nil
	c.run(3*c.electionTicks, 1)
	assert.Greater(t, c.lead.core.committed, committed)
}

func TestPressureCancelsTheAppendsOfASlowFollower(t *testing.T) {
	c := newSlowCluster(t, 3)
	c.partitioned = 3
	c.run(3*c.electionTicks, 1)
	c.lead.core.lastContact[3] = c.lead.core.ticks // its heartbeats have their own lane
	c.run(1, 1)
	want := Abandoned{Released: true, Peers: []uint64{3}}
	assert.Equal(t, want, c.lead.abandon(math.MaxInt64))
	assert.Equal(t, c.lead.core.applied, c.lead.compactedIndex())
	assert.Equal(t, want, c.lead.abandon(math.MaxInt64), "with nothing but the appends left to release")
	assert.Empty(t, c.lead.core.recoveries.backoffs, "the follower's first snapshot must not be postponed")

	c.lead.core.ReportUnreachable(3) // as the transport does
	assert.Zero(t, c.lead.abandon(0))
}

func TestExpiredBackoffDoesNotFailTheNextTransfer(t *testing.T) {
	c := newSlowCluster(t, 3, 3)
	c.startTransfers()
	c.abandonTransfers()
	snapshots := 0
	c.lead.cfg.Send = func(messages []*raftpb.Message) {
		if slices.Contains(typesOf(messages), raftpb.MsgSnap) {
			snapshots++
		}
		c.lead.send(messages)
	}
	c.run(5*c.electionTicks, 0)
	assert.Equal(t, 1, snapshots)
}
