package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// clusterWithLoop returns three idle voters with the named loop, which give each write its own entry.
func clusterWithLoop(t *testing.T, name string) *testCluster {
	t.Helper()
	env := formedCluster(t, 3)
	for _, n := range env.nodes {
		n.runUntilIdle()
		n.core.cfg.Loop = LookupLoop(name)
		n.core.cfg.PackSize = 0
	}
	env.deliverAll()
	return env
}

// forWaitingLoops runs a test with each loop that waits.
func forWaitingLoops(t *testing.T, test func(*testing.T, *testCluster)) {
	for _, p := range LoopPolicies {
		if p.Waits() {
			t.Run(p.Name, func(t *testing.T) { test(t, clusterWithLoop(t, p.Name)) })
		}
	}
}

// waitingFollower returns node 2 while it writes an entry.
func (env *testCluster) waitingFollower() *testNode {
	leader, follower := env.nodes[0], env.nodes[1]
	leader.propose(1)
	leader.runUntilIdle()
	for len(env.inFlight) > 0 {
		env.deliver(0)
	}
	require.True(env.t, follower.core.isWaiting())
	return follower
}

func heartbeatTo(n *testNode, from, term uint64) *raftpb.Message {
	return &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: &from, To: &n.id, Term: &term}
}

// Three writes arrive one by one, during the first one's fsync.
func TestLoopOrdersWritesAndMessages(t *testing.T) {
	for name, want := range map[string]struct {
		sentEarly int   // appends to both followers before the first fsync ends
		writes    []int // the entries of each MsgStorageAppend
	}{
		"async":    {sentEarly: 6, writes: []int{1, 1, 1}},
		"blocking": {sentEarly: 2, writes: []int{1, 2}},
		"serial":   {sentEarly: 0, writes: []int{1, 1, 1}},
	} {
		env := clusterWithLoop(t, name)
		leader := env.nodes[0]
		leader.setBatching(Batching{Strategy: noBatching.Name})
		for range 3 {
			leader.propose(1)
			leader.advance()
		}
		assert.Len(t, env.inFlight, want.sentEarly, name)

		var writes []int
		for len(leader.appends) > 0 {
			writes = append(writes, len(leader.appends[0].appends[0].GetEntries()))
			leader.append()
		}
		assert.Equal(t, want.writes, writes, name)
		assert.Len(t, env.inFlight, 6, name)
	}
}

// The response to a heartbeat does not depend on the write, but etcd's follower sends nothing before it syncs.
func TestFollowerSendsNothingBeforeItSyncs(t *testing.T) {
	forWaitingLoops(t, func(t *testing.T, env *testCluster) {
		leader, follower := env.nodes[0], env.nodes[1]
		leader.propose(1)
		leader.runUntilIdle()
		for _, m := range env.inFlight {
			if m.GetTo() == follower.id {
				follower.core.Step(m)
			}
		}
		env.inFlight = nil
		follower.core.Step(heartbeatTo(follower, 1, follower.core.term))
		follower.advance()
		require.True(t, follower.core.isWaiting())
		assert.Empty(t, env.inFlight)

		follower.runUntilIdle()
		assert.Len(t, env.inFlight, 2, "the responses to the append and the heartbeat")
	})
}

func TestBacklogIsBounded(t *testing.T) {
	forWaitingLoops(t, func(t *testing.T, env *testCluster) {
		n := env.waitingFollower()
		for range maxBacklog + 10 {
			n.core.Step(heartbeatTo(n, 1, n.core.term))
		}
		n.advance()
		assert.Len(t, n.core.loop.backlog, maxBacklog)
		assert.Empty(t, env.inFlight, "responses")

		n.core.Step(heartbeatTo(n, 3, n.core.term+1))
		n.advance()
		assert.Empty(t, n.core.loop.backlog, "after an election")
		assert.EqualValues(t, 3, n.core.leader)
		assert.True(t, n.core.isWaiting())
	})
}

func TestMissedTicksDoNotShortenAPromise(t *testing.T) {
	forWaitingLoops(t, func(t *testing.T, env *testCluster) {
		n := env.waitingFollower()
		before := n.core.ticks
		for range 3 * env.electionTicks {
			n.core.Tick()
		}
		n.core.Step(heartbeatTo(n, 1, n.core.term))
		n.runUntilIdle()
		assert.Equal(t, before+1, n.core.ticks)
		assert.EqualValues(t, env.electionTicks, n.core.promisedUntil-n.core.ticks)
		assert.Equal(t, raft.StateFollower, n.core.role)
	})
}

func TestBacklogDoesNotRefuteASuspicion(t *testing.T) {
	forWaitingLoops(t, func(t *testing.T, env *testCluster) {
		n := env.waitingFollower()
		n.core.Step(heartbeatTo(n, 1, n.core.term))
		n.suspectCrash(1)
		n.runUntilIdle()
		assert.True(t, n.core.failover.suspected)
	})
}

// The appends come from a proposal, from storage once the window opens, and from a probe.
func TestAppendCountLimitsEveryAppend(t *testing.T) {
	forWaitingLoops(t, func(t *testing.T, env *testCluster) {
		const limit, writes = 2, 40
		leader := env.nodes[0]
		leader.core.cfg.AppendCount = limit
		leader.core.cfg.ProbeSize = 0
		leader.core.ReportUnreachable(3)
		leader.propose(writes)
		leader.runUntilIdle()

		longest := map[uint64]int{}
		for len(env.inFlight) > 0 {
			m := env.inFlight[0]
			longest[m.GetTo()] = max(longest[m.GetTo()], len(m.Entries))
			env.deliver(0)
			env.nodes[m.GetTo()-1].runUntilIdle()
		}
		assert.Equal(t, map[uint64]int{1: 0, 2: limit, 3: limit}, longest)
		leader.runUntilIdle()
		assert.Len(t, env.acked, writes)
	})
}

func TestStalledFollowerFailsItsReads(t *testing.T) {
	forWaitingLoops(t, func(t *testing.T, env *testCluster) {
		n := env.waitingFollower()
		n.core.Read(nil, 0)
		var eff effects
		start := n.core.now
		for now := start; !n.core.Advance(now, &eff); now = now.Add(n.core.cfg.Tick) {
			require.Less(t, now.Sub(start), n.core.cfg.stallLimit(), "the read is still waiting")
		}
		require.Len(t, eff.completedReads, 1)
		assert.ErrorIs(t, eff.completedReads[0].err, ErrBehind)
		assert.False(t, n.core.Advance(n.core.now, &eff), "whether the loop has more to do")
	})
}
