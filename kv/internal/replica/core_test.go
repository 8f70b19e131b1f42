package replica

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
)

// A node that stops waits for what may still succeed, and for nothing else.
func TestDrain(t *testing.T) {
	for name, tt := range map[string]struct {
		start     func(*testCluster, *testNode)
		wantWaits bool
	}{
		"nothing": {start: func(*testCluster, *testNode) {}},
		"a write": {start: func(_ *testCluster, n *testNode) { n.propose(1) }, wantWaits: true},
		"a read":  {start: func(_ *testCluster, n *testNode) { n.core.Read(new(readResult), 0) }, wantWaits: true},
		"a read without a leader": {start: func(_ *testCluster, n *testNode) {
			n.core.stepDown()
			n.core.Read(new(readResult), 0)
		}},
		"a proposed change": {wantWaits: true, start: func(_ *testCluster, n *testNode) {
			n.core.ChangeMembership(RemoveNode(4), new(changeResult).done)
		}},
		"a change that waits for a learner": {start: func(env *testCluster, n *testNode) {
			env.commitWithout(env.nodes[3], 1)
			n.core.ChangeMembership(Promote(4), new(changeResult).done)
		}},
		"a committed change that the store lacks": {wantWaits: true, start: func(env *testCluster, n *testNode) {
			n.core.CancelChange(n.core.ChangeMembership(RemoveNode(4), new(changeResult).done), context.Canceled)
			env.commitWithoutApplying()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			env := formedCluster(t, 4)
			n := env.nodes[0]
			tt.start(env, n)
			n.advance()
			isDrained := false
			n.core.Drain(func() { isDrained = true })
			n.advance()
			assert.Equal(t, tt.wantWaits, !isDrained, "whether the node waits")
			env.runWithoutTicks(nil)
			env.settle()
			assert.True(t, isDrained, "once the work is done")
		})
	}
}

func TestCoreWakesForWhatIsDueFirst(t *testing.T) {
	const early, late = time.Millisecond, time.Second
	for name, tt := range map[string]struct{ chunk, batch, round time.Duration }{
		"a chunk":           {chunk: early, batch: late, round: late},
		"a batch":           {chunk: late, batch: early, round: late},
		"a ReadIndex round": {chunk: late, batch: late, round: early},
	} {
		c := &core{now: time.Unix(1700000000, 0)}
		c.proposeAfter(tt.batch)
		c.proposeAfter(tt.chunk)
		c.reads.wakeAt = c.now.Add(tt.round)
		assert.Equal(t, early, c.WakeAt().Sub(c.now), name)
	}
}

// Forgetting the leader causes neither a message nor an append, and must be published all the same.
func TestEachChangeOfRoleOrTermIsReported(t *testing.T) {
	n := formedCluster(t, 3).nodes[0]
	type change struct {
		role raft.StateType
		term uint64
	}
	var changes []change
	n.cfg.OnRoleChange = func(role raft.StateType, term uint64) {
		changes = append(changes, change{role: role, term: term})
	}
	term := n.core.term

	n.core.stepDown()
	n.runUntilIdle()
	n.core.Step(heartbeatTo(n, 2, term+1))
	n.runUntilIdle()
	require.NoError(t, n.core.rn.ForgetLeader())
	n.runUntilIdle()
	assert.Zero(t, n.Leader(), "the leader that clients are sent to")
	require.NoError(t, n.core.rn.Campaign()) // a node that has just stepped down requests no pre-votes
	n.runUntilIdle()

	assert.Equal(t, []change{
		{role: raft.StateFollower, term: term},
		{role: raft.StateFollower, term: term + 1},
		{role: raft.StatePreCandidate, term: term + 1},
	}, changes)
}
