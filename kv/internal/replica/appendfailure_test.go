package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// loseAppends runs the cluster for some ticks of 100 ms, during which the connections for appends from node 1
// keep failing, and everything else is delivered.
func (env *testCluster) loseAppends(ticks int) {
	leader := env.nodes[0]
	leader.core.cfg.Tick = 100 * time.Millisecond
	for range ticks {
		env.now = env.now.Add(leader.core.cfg.Tick)
		leader.advance()
		leader.core.ReportAppendsLost(2)
		leader.core.ReportAppendsLost(3)
		env.tickDropping(raftpb.MsgApp)
	}
}

func TestProblemQuotesTheErrorThatExplainsIt(t *testing.T) {
	const quote = ". Last error, for node 2: reset by a proxy"
	env := formedCluster(t, 4)
	env.partitioned = 4
	n := env.nodes[0]
	n.propose(1)
	for i := 0; i < 30 && n.core.role == raft.StateLeader; i++ {
		n.core.recordAppendFailure(2, "reset by a proxy")
		if i > env.electionTicks {
			n.core.recordAppendFailure(4, "connection refused")
		}
		env.loseAppends(1)
		require.Nil(t, n.core.transfer, "a transfer cannot finish without appends")
	}
	want := "gave up leadership 0s ago, because " + causeAppendsLost + quote
	require.Equal(t, want, n.core.Status().Problem, "the errors of a node that is down must not hide it")

	n.core.recordAppendFailure(3, "canceled")
	assert.Equal(t, want, n.core.Status().Problem, "nor must those after the step-down")

	n.core.handover.cause = causeSlowWAL
	assert.Equal(t, "slow disk", n.core.withAppendFailure("slow disk"), "a problem with another cause")
	n.core.handover.cause = causeAppendsLost

	env.now = env.now.Add(2 * handoverMemory)
	n.advance()
	assert.Empty(t, n.core.Status().Problem, "long after the step-down")
}

// Without node 3, the others could not elect a leader.
func TestLeaderThatTheQuorumNeedsOnlyReportsLostAppends(t *testing.T) {
	env := formedCluster(t, 3)
	env.partitioned = 3
	env.nodes[0].propose(1)
	env.loseAppends(30)
	assert.Equal(t, "holds up writes, because "+causeAppendsLost, env.nodes[0].core.Status().Problem)
}

func TestFailedConnectionsThatDelayNoWriteMoveNothing(t *testing.T) {
	t.Run("idle", func(t *testing.T) {
		env := formedCluster(t, 3)
		env.loseAppends(30)
		assert.Empty(t, env.nodes[0].core.Status().Problem)
	})
	t.Run("writes keep committing", func(t *testing.T) {
		fail := func(env *testCluster, at time.Duration) {
			env.nodes[0].core.ReportAppendsLost(2)
			env.nodes[0].core.ReportAppendsLost(3)
			require.Empty(t, env.nodes[0].core.Status().Problem, "at %v", at)
		}
		diskLoad{
			fsync: stallingDisks(), delay: 40 * time.Millisecond, clients: 8, onStep: fail, duration: 4 * time.Second,
		}.run(t)
	})
}
