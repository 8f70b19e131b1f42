package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/internal/testutil"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// votingCluster returns a cluster in which all nodes are voters, node 1 leads and no node is bound
// by a promise.
func votingCluster(t *testing.T, count, electionTicks int, seed uint64) *testCluster {
	t.Helper()
	env := newTestCluster(t, count, electionTicks, seed)
	env.form()
	var voters []uint64
	for _, n := range env.nodes {
		voters = append(voters, n.id)
	}
	env.nodes[0].core.ChangeMembership(SetVoters(voters, true), func(*kvv1.Membership, error) {})
	env.settle()
	require.Equal(t, voters, env.nodes[count-1].core.membership.GetVoters())
	return env
}

// suspect reports a crash of node 1 to the given nodes.
func (env *testCluster) suspect(ids ...uint64) {
	for _, id := range ids {
		env.nodes[id-1].core.SuspectCrash(1)
		env.nodes[id-1].runUntilIdle()
	}
}

// deliverAll delivers messages in order until none are left. No time passes.
func (env *testCluster) deliverAll() {
	for len(env.inFlight) > 0 {
		to := env.nodes[env.inFlight[0].GetTo()-1]
		env.deliver(0)
		to.runUntilIdle()
	}
}

// ticksUntilNewLeader runs the cluster until a node other than node 1 leads.
func (env *testCluster) ticksUntilNewLeader() (ticks int) {
	env.t.Helper()
	for env.deliverAll(); env.leader() <= 1; env.deliverAll() {
		ticks++
		require.Less(env.t, ticks, 20*env.electionTicks, "no leader was elected")
		env.now = env.now.Add(env.nodes[0].core.cfg.Tick)
		for _, n := range env.nodes {
			n.core.Tick()
			n.runUntilIdle()
		}
	}
	return ticks
}

// Followers that notice a crash together elect a leader in a single term and without a timer.
func TestFailoverDoesNotSplitTheVote(t *testing.T) {
	for _, order := range [][]uint64{{2, 3}, {3, 2}, {2, 3, 4, 5}, {5, 4, 3, 2}, {7, 3, 5, 2, 6, 4}} {
		env := votingCluster(t, len(order)+1, 10, 1)
		term := env.nodes[0].core.term
		env.partitioned = 1
		env.suspect(order...)
		assert.Zero(t, env.ticksUntilNewLeader(), "order %v", order)
		assert.EqualValues(t, 2, env.leader(), "order %v", order)
		assert.Equal(t, term+1, env.nodes[1].core.term, "order %v", order)
	}
}

// The best candidate may notice the crash first, when the others still reject its request.
func TestFailoverWithALateFollower(t *testing.T) {
	env := votingCluster(t, 3, 10, 1)
	env.partitioned = 1
	env.suspect(2)
	env.deliverAll()
	require.EqualValues(t, 1, env.leader())
	env.suspect(3)
	assert.Zero(t, env.ticksUntilNewLeader())
}

func TestFailoverPrefersTheLongestLog(t *testing.T) {
	env := votingCluster(t, 3, 10, 1)
	env.partitioned = 2
	env.nodes[0].propose(1)
	env.nodes[0].runUntilIdle()
	env.deliverAll()
	env.partitioned = 1
	env.suspect(2, 3)
	assert.Zero(t, env.ticksUntilNewLeader())
	assert.EqualValues(t, 3, env.leader())
}

// However the reports, messages and fsyncs interleave, a retry elects a leader long before the
// election timeout would.
func TestFailoverInAnyOrder(t *testing.T) {
	seeds := uint64(200)
	if testing.Short() {
		seeds = 20
	}
	for seed := range seeds {
		env := votingCluster(t, 3+2*int(seed%2), 10, seed)
		env.partitioned = 1
		for range 300 {
			n := env.randomNode()
			switch p := env.rng.IntN(10); {
			case p == 0:
				n.core.SuspectCrash(1)
			case p < 3:
				n.append()
			case len(env.inFlight) > 0:
				env.deliver(env.rng.IntN(len(env.inFlight)))
			}
			n.advance()
		}
		for _, n := range env.nodes {
			env.suspect(n.id)
		}
		require.LessOrEqual(t, env.ticksUntilNewLeader(), minRetryTicks, "seed %d", seed)
	}
}

func TestFailoverRetriesLostMessages(t *testing.T) {
	env := votingCluster(t, 3, 10, 1)
	env.partitioned = 1
	env.suspect(2, 3)
	env.inFlight = nil
	assert.Equal(t, minRetryTicks, env.ticksUntilNewLeader())
}

// A campaign is not retried while it makes progress, although its steps together take longer.
func TestFailoverWithSlowSteps(t *testing.T) {
	env := votingCluster(t, 3, 10, 1)
	candidate := env.nodes[1]
	term := candidate.core.term
	wait := func() {
		for range minRetryTicks - 1 {
			candidate.core.Tick()
			candidate.advance()
		}
	}
	env.partitioned = 1
	env.suspect(2, 3)
	wait()
	for candidate.core.role != raft.StateCandidate {
		env.deliver(0)
		env.nodes[2].runUntilIdle()
		if candidate.core.role != raft.StateCandidate {
			candidate.append()
		}
	}
	wait()
	candidate.runUntilIdle()
	wait()
	env.deliverAll()
	assert.EqualValues(t, 2, env.leader())
	assert.Equal(t, term+1, candidate.core.term)
}

// A node that was told to take over while it was waiting for its promise does not abort that
// election.
func TestFailoverYieldsToATransfer(t *testing.T) {
	env := votingCluster(t, 3, 10, 1)
	n := env.nodes[1]
	n.core.promisedUntil = n.core.ticks + 1
	env.suspect(2)
	n.stepTimeoutNow(n.core.term)
	n.core.Tick()
	n.runUntilIdle()
	assert.Equal(t, raft.StateCandidate, n.core.role)
}

// The others are not stuck with a favorite that has failed too.
func TestFailoverFallsBackToTheTimeout(t *testing.T) {
	env := votingCluster(t, 5, 10, 1)
	env.partitioned = 1
	env.suspect(2, 3, 4, 5)
	env.nodes[1].cfg.Send = func([]*raftpb.Message) {}
	assert.GreaterOrEqual(t, env.ticksUntilNewLeader(), env.electionTicks)
	assert.Greater(t, env.leader(), uint64(2))
}

// Neither a minority that suspects the leader nor a report about a follower causes an election.
func TestMinorityCannotDeposeTheLeader(t *testing.T) {
	for count, minority := range map[int][]uint64{3: {2}, 5: {2, 3}} {
		env := votingCluster(t, count, 10, 1)
		term := env.nodes[0].core.term
		for range 100 {
			env.suspect(minority...)
			for _, n := range env.nodes {
				n.core.SuspectCrash(2)
				n.runUntilIdle()
			}
			env.deliverAll()
			env.settle()
		}
		for _, n := range env.nodes {
			assert.Equal(t, term, n.core.term, "node %d of %d", n.id, count)
			assert.EqualValues(t, 1, n.core.leader, "node %d of %d", n.id, count)
		}
		assert.EqualValues(t, 100, env.nodes[1].core.counters.LeadersSuspected)
	}
}

// A leader that looks crashed may be alive and serving lease reads (pitfall "ForgetLeader is not
// enough for a fast failover"). Its followers wait if a lease can rest on them, and only then.
func TestFailoverWaitsForLeases(t *testing.T) {
	leaseRead := func(env *testCluster) {
		env.nodes[0].core.ReadUnderLease(new(readResult), 0)
		env.nodes[0].runUntilIdle()
		env.deliverAll()
	}
	for _, tt := range []struct {
		name      string
		before    func(*testCluster)
		wantTicks int // the minimum, unless it is 0
	}{
		{name: "linearizable reads", before: func(env *testCluster) {
			env.nodes[0].core.Read(new(readResult), 0)
			env.settle()
		}},
		{name: "lease read", before: leaseRead, wantTicks: 10},
		{name: "lease read, then waivers", wantTicks: 5, before: func(env *testCluster) {
			leaseRead(env)
			env.settle()
		}},
		{name: "lease reads have ended", before: func(env *testCluster) {
			leaseRead(env)
			env.settle()
			env.settle()
		}},
		{name: "follower has restarted", wantTicks: 5, before: func(env *testCluster) {
			env.nodes[2].restart()
			env.settle()
		}},
		{name: "follower had a longer timeout", wantTicks: 10, before: func(env *testCluster) {
			env.nodes[2].core.cfg.PreviousLeasePromise = time.Second
			env.nodes[2].restart()
			for range 4 {
				env.settle()
			}
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			env := votingCluster(t, 3, 10, 1)
			tt.before(env)
			env.partitioned = 1
			env.suspect(2, 3)
			if ticks := env.ticksUntilNewLeader(); tt.wantTicks == 0 {
				assert.Zero(t, ticks)
			} else {
				assert.GreaterOrEqual(t, ticks, tt.wantTicks)
			}
		})
	}
}

// Wherever the crash falls between two renewals, the followers elect a leader as soon as their promises have
// ended, and not before. Their ticks are out of phase, and messages take time.
func TestFailoverInEveryPhaseOfALease(t *testing.T) {
	testutil.SkipIfRace(t, onlyChecksTiming)
	for _, tt := range []struct{ nodes, electionTicks, delayTicks int }{
		{nodes: 3, electionTicks: 10},
		{nodes: 5, electionTicks: 10, delayTicks: 1},
		{nodes: 3, electionTicks: 50, delayTicks: 4},
	} {
		longest := 0
		for phase := range tt.electionTicks/2 + 1 {
			env := votingCluster(t, tt.nodes, tt.electionTicks, uint64(phase))
			leader, followers := env.nodes[0], env.nodes[1:]
			for range tt.electionTicks + phase {
				env.now = env.now.Add(leader.core.cfg.Tick)
				env.tickDropping(raftpb.MsgSnap)
				leader.core.ReadUnderLease(new(readResult), 0)
				leader.runUntilIdle()
				env.deliverAll()
			}
			promise := int(followers[0].core.promisedUntil - followers[0].core.ticks)
			longest = max(longest, promise)
			env.partitioned = 1
			for _, n := range followers {
				env.suspect(n.id)
			}

			// The pre-vote and the vote take a round trip each, and the favorite may have to ask twice.
			limit := promise + 5*tt.delayTicks
			var due []int // the tick at which each message in flight arrives
			for tick := 1; env.leader() <= 1; tick++ {
				require.LessOrEqual(t, tick, limit, "%+v, phase %d: ticks without a leader", tt, phase)
				env.now = env.now.Add(leader.core.cfg.Tick)
				for _, n := range followers {
					n.core.Tick()
					for n.runUntilIdle(); len(env.inFlight) > 0; {
						for _, m := range env.inFlight[len(due):] {
							sender := env.nodes[m.GetFrom()-1].core
							require.GreaterOrEqual(t, sender.ticks, sender.promisedUntil, "%v during a promise", m.GetType())
							due = append(due, tick+tt.delayTicks)
						}
						if due[0] > tick {
							break
						}
						to := env.nodes[env.inFlight[0].GetTo()-1]
						due = due[1:]
						env.deliver(0)
						to.runUntilIdle()
					}
				}
			}
		}
		assert.Equal(t, tt.electionTicks, longest, "%+v: no crash came just after a renewal", tt)
	}
}

// A response confirms a round whether or not it states a promise, but only one that does can
// support a lease. A promise from before the round does not count.
func TestLeaseRestsOnStatedPromises(t *testing.T) {
	for _, stated := range []bool{true, false} {
		t.Run(fmt.Sprint(stated), func(t *testing.T) {
			env := votingCluster(t, 3, 10, 1)
			leader := env.nodes[0]
			leader.core.ReadUnderLease(new(readResult), 0)
			for range 4 { // until that lease and its promises have expired
				env.settle()
			}

			read := new(readResult)
			leader.core.ReadUnderLease(read, 0)
			leader.runUntilIdle()
			if !stated {
				for _, m := range env.inFlight {
					m.RejectHint = new(uint64(promiseWaived))
				}
			}
			env.deliverAll()
			require.Equal(t, readResult{calls: 1}, *read)
			assert.Equal(t, stated, leader.core.leaseExpiry().After(leader.time()))
		})
	}
}

// A waiver renews no promise, so the responses state less and less.
func TestResponsesStateWhatIsLeftOfAPromise(t *testing.T) {
	env := votingCluster(t, 3, 10, 1)
	n := env.nodes[1]
	var stated []time.Duration
	for _, hint := range []uint64{0, promiseWaived, promiseWaived, promiseWaived} {
		n.core.Step(&raftpb.Message{
			Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(1)), To: &n.id, Term: new(n.core.term), RejectHint: &hint,
		})
		n.advance()
		stated = append(stated, time.Duration(env.inFlight[len(env.inFlight)-1].GetRejectHint())*time.Microsecond)
		for range 4 {
			n.core.Tick()
		}
	}
	assert.Equal(t, []time.Duration{72 * time.Millisecond, 36 * time.Millisecond, 0, 0}, stated)
}

// A lease needs promises of its own term, from both halves of a joint configuration.
func TestLeaseQuorum(t *testing.T) {
	for name, tt := range map[string]struct {
		outgoing  []uint64
		term      uint64 // of the promise of node 2
		wantLease bool
	}{
		"majority":          {term: 7, wantLease: true},
		"earlier term":      {term: 6},
		"both halves":       {term: 7, outgoing: []uint64{1, 2, 4}, wantLease: true},
		"only the new half": {term: 7, outgoing: []uint64{1, 4, 5}},
	} {
		c := &core{cfg: testConfig(1)}
		c.lease.init(c.cfg, time.Time{})
		c.membership = &kvv1.Membership{Voters: []uint64{1, 2, 3}, VotersOutgoing: tt.outgoing}
		c.lease.peerPromises[2] = statedPromise{term: tt.term, heartbeat: 9, duration: time.Millisecond}
		c.renewLease(readRound{term: 7, start: time.Unix(1, 0)})
		assert.Equal(t, tt.wantLease, !c.lease.expiry.IsZero(), name)
	}
}

func TestMajorityPromise(t *testing.T) {
	promiseOf := func(id uint64) time.Duration { return time.Duration(id) }
	for want, voters := range map[time.Duration][]uint64{
		0: nil, 1: {2, 1}, 2: {4, 2, 1, 3}, 3: {5, 4, 3, 2, 1}, 5: {1, 9, 5}, 7: {7},
	} {
		assert.Equal(t, want, quorumValue(&kvv1.Membership{Voters: voters}, promiseOf), "promises %v", voters)
	}
}

// A learner can't campaign, but stops sending clients to a leader that has crashed.
func TestLearnerForgetsACrashedLeader(t *testing.T) {
	env := formedCluster(t, 4)
	env.suspect(4)
	assert.Equal(t, raft.None, env.nodes[3].core.leader)
	assert.Empty(t, env.inFlight)
}

func TestOnlyTheFirstSuspicionOfAFollowerCounts(t *testing.T) {
	env := votingCluster(t, 3, 10, 1)
	follower := env.nodes[1].core
	follower.promisedUntil = follower.noVoteBefore
	env.suspect(1, 2, 2)
	assert.Zero(t, env.nodes[0].core.counters.LeadersSuspected, "on the leader")
	assert.EqualValues(t, 1, follower.counters.LeadersSuspected)
}

// outvotedCluster returns three voters, of which nodes 2 and 3 have each received the other's pre-vote
// request after a crash of node 1. The responses have been lost.
func outvotedCluster(t *testing.T) *testCluster {
	t.Helper()
	env := votingCluster(t, 3, 10, 1)
	env.partitioned = 1
	env.suspect(2, 3)
	for range len(env.inFlight) {
		env.deliver(0)
	}
	env.nodes[2].runUntilIdle()
	env.inFlight = nil
	return env
}

func TestNodeThatFavorsAnotherDoesNotRetry(t *testing.T) {
	env := outvotedCluster(t)
	for range minRetryTicks {
		env.nodes[2].core.Tick()
		env.nodes[2].runUntilIdle()
	}
	assert.Empty(t, typesOf(env.inFlight))
}

func TestFailoverLetsNodesLearnTheCurrentTerm(t *testing.T) {
	t.Run("from a rejection", func(t *testing.T) {
		n := outvotedCluster(t).nodes[2]
		term := n.core.term + 5
		n.core.Step(&raftpb.Message{Type: raftpb.MsgPreVoteResp.Enum(), From: new(uint64(2)), Term: &term, Reject: new(true)})
		n.runUntilIdle()
		assert.Equal(t, term, n.core.term)
	})
	t.Run("by rejecting a request for an earlier one", func(t *testing.T) {
		env := outvotedCluster(t)
		n := env.nodes[2]
		n.core.Step(&raftpb.Message{Type: raftpb.MsgPreVote.Enum(), From: new(uint64(1)), Term: new(n.core.term - 1)})
		n.runUntilIdle()
		assert.Equal(t, []raftpb.MessageType{raftpb.MsgPreVoteResp}, typesOf(env.inFlight))
	})
}

func TestLatePreVoteRequestDoesNotAbortTheElection(t *testing.T) {
	env := outvotedCluster(t)
	n := env.nodes[1]
	n.core.Step(&raftpb.Message{Type: raftpb.MsgPreVoteResp.Enum(), From: new(uint64(3)), Term: new(n.core.term + 1)})
	n.runUntilIdle()
	require.Equal(t, raft.StateCandidate, n.core.role)
	n.core.Step(&raftpb.Message{Type: raftpb.MsgPreVote.Enum(), From: new(uint64(3)), Term: new(n.core.term + 1)})
	n.runUntilIdle()
	assert.Equal(t, raft.StateCandidate, n.core.role)
}

// The winner is deposed at once, and has no reason to suspect its successor.
func TestFailoverEndsWithTheElection(t *testing.T) {
	env := votingCluster(t, 3, 10, 1)
	env.partitioned = 1
	env.suspect(2, 3)
	env.ticksUntilNewLeader()
	n := env.nodes[1]
	n.core.Step(&raftpb.Message{Type: raftpb.MsgAppResp.Enum(), From: new(uint64(3)), Term: new(n.core.term + 1)})
	for range env.electionTicks - 1 {
		n.core.Tick()
		n.runUntilIdle()
		require.Equal(t, raft.StateFollower, n.core.role)
	}
}
