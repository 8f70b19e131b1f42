package replica

import (
	"strings"
	"testing"
	"time"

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

		for _, m := range []*raftpb.Message{
			messageFromPeer(raftpb.MsgReadIndexResp, 0, &raftpb.Entry{}),
			messageFromPeer(raftpb.MsgApp, 0),
			messageFromPeer(raftpb.MsgApp, 0, emptyEntries(1, 1)...),
		} {
			n.core.Step(m)
		}
		assert.Len(t, n.core.loop.backlog, maxBacklog+1, "only an append with entries may exceed the bound")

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

func TestOnlyANewLeaderInterruptsTheWait(t *testing.T) {
	forWaitingLoops(t, func(t *testing.T, env *testCluster) {
		n := env.waitingFollower()
		n.core.Step(heartbeatTo(n, 1, n.core.term))
		n.core.Step(&raftpb.Message{Type: raftpb.MsgPreVote.Enum(), From: new(uint64(3)), Term: new(n.core.term + 1)})
		n.advance()
		assert.Len(t, n.core.loop.backlog, 2)
	})
}

func TestIdleLoopKeepsAllMessagesOfANewLeader(t *testing.T) {
	forWaitingLoops(t, func(t *testing.T, env *testCluster) {
		n := env.nodes[1]
		n.core.Step(heartbeatTo(n, 3, n.core.term+1))
		n.core.Step(heartbeatTo(n, 3, n.core.term+1))
		n.runUntilIdle()
		assert.Len(t, env.inFlight, 2, "responses")
	})
}

// installingFollower returns node 2 while its WAL saves a snapshot.
func installingFollower(t *testing.T, loop string) *testNode {
	t.Helper()
	env := clusterWithLoop(t, loop)
	n := env.nodes[1]
	env.commitWithout(n, 3)
	view := env.nodes[0].store.View()
	n.core.StepSnapshot(&raftpb.Message{
		Type: raftpb.MsgSnap.Enum(), From: new(uint64(1)), Term: new(n.core.term),
		Snapshot: &raftpb.Snapshot{Metadata: MetadataOf(view)},
	}, view)
	n.advance()
	return n
}

func TestLoopWaitsForASnapshot(t *testing.T) {
	n := installingFollower(t, "blocking")
	assert.True(t, n.core.Status().LoopWaiting)
	n.runUntilIdle()
	assert.False(t, n.core.Status().LoopWaiting)
}

func TestWritesDuringAnFsyncShareAProposal(t *testing.T) {
	forWaitingLoops(t, func(t *testing.T, env *testCluster) {
		leader := env.nodes[0]
		for range 4 {
			leader.propose(1)
			leader.advance()
		}
		leader.runUntilIdle()
		assert.EqualValues(t, 2, leader.core.counters.Proposals)
	})
}

// A write of two chunks and three small writes are all queued at once. In the result, C stands for an entry
// with a chunk, and s for one with a small write.
func TestOrderOfChunksAndSmallWrites(t *testing.T) {
	for loop, want := range map[string]string{"async": "sssCC", "serial": "CsCss"} {
		c := newPacedCluster(t)
		leader := c.first
		leader.core.cfg.Loop = LookupLoop(loop)
		leader.setBatching(Batching{Strategy: noBatching.Name})
		writes := []Write{newPut("large", make([]byte, 3*testChunkSize/2), make(chanWaiter, 1))}
		for range 3 {
			writes = append(writes, newPut("small", nil, make(chanWaiter, 1)))
		}
		leader.core.Enqueue(writes, leader.time())
		leader.runUntilIdle()
		var order strings.Builder
		for _, p := range leader.core.pending {
			order.WriteString(map[bool]string{true: "C", false: "s"}[p.chunk.size > 0])
		}
		assert.Equal(t, want, order.String(), loop)
	}
}

// The confirmation of a round that only renews the lease is a Ready without any effects.
func TestSerialLoopProposesAfterAnEmptyReady(t *testing.T) {
	env := clusterWithLoop(t, "serial")
	leader := env.nodes[0]
	leader.core.lease.requested = true
	leader.runUntilIdle()
	isResponse := func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgHeartbeatResp }
	require.True(t, env.runWithoutTicks(isResponse))
	leader.propose(1)
	env.deliver(0)
	assert.Zero(t, leader.core.Status().QueuedCommands)
}

func TestWaitingLoopHoldsReads(t *testing.T) {
	for name, tt := range map[string]struct {
		node  int
		fsync time.Duration
	}{
		"a follower, during an ordinary fsync": {node: 2, fsync: time.Millisecond},
		"the leader, even during a stall":      {node: 1, fsync: 2 * minStallLimit},
	} {
		t.Run(name, func(t *testing.T) {
			env := clusterWithLoop(t, "blocking")
			n := env.nodes[tt.node-1]
			if n.core.role == raft.StateLeader {
				n.propose(1)
				n.advance()
			} else {
				env.waitingFollower()
			}
			read := new(readResult)
			n.core.Read(read, 0)
			for end := env.now.Add(tt.fsync); env.now.Before(end); env.now = env.now.Add(n.core.cfg.Tick) {
				n.advance()
			}
			assert.Zero(t, read.calls)
			assert.Zero(t, n.core.counters.ReadRounds, "a round that cannot be sent would only become overdue")
		})
	}
}
