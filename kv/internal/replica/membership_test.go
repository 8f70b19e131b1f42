package replica

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// changeResult records the result of a membership change.
type changeResult struct {
	calls int
	err   error
}

func (r *changeResult) done(_ *kvv1.Membership, err error) {
	r.calls++
	r.err = err
}

// A change may have to wait until an earlier, canceled change is applied. It then either succeeds
// with the requested membership, or fails with the reason why that is no longer possible.
func TestChangeAfterCanceledChange(t *testing.T) {
	voters := func(ids ...uint64) ChangeFunc { return SetVoters(ids, true) }
	for _, test := range []struct {
		name       string
		canceled   ChangeFunc
		second     ChangeFunc
		wantVoters []uint64
		wantErr    string
	}{
		{
			name:       "different voters",
			canceled:   voters(1, 2, 4),
			second:     voters(1, 2, 5),
			wantVoters: []uint64{1, 2, 5},
		},
		{
			name:       "same voters",
			canceled:   voters(1, 2, 4),
			second:     voters(1, 2, 4),
			wantVoters: []uint64{1, 2, 4},
		},
		{
			name:       "promoting a removed node",
			canceled:   RemoveNode(5),
			second:     voters(1, 2, 5),
			wantVoters: []uint64{1, 2, 3},
			wantErr:    "node 5 was removed, and IDs cannot be reused",
		},
		{
			name:       "removing the last voter",
			canceled:   voters(1),
			second:     RemoveNode(1),
			wantVoters: []uint64{1},
			wantErr:    "node 1 is the last voter",
		},
		{
			name:       "removing a removed node",
			canceled:   RemoveNode(5),
			second:     RemoveNode(5),
			wantVoters: []uint64{1, 2, 3},
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			env := formedCluster(t, 5)
			leader := env.nodes[0]
			var first, second changeResult
			change := leader.core.ChangeMembership(test.canceled, first.done)
			leader.core.CancelChange(change, errors.New("canceled"))
			require.ErrorIs(t, first.err, ErrUnknownOutcome, "result of the canceled change")

			// Raft accepts no proposals during a leadership transfer, not even its own to leave a joint
			// configuration. This transfer fails, and no write follows it.
			leader.core.TransferLeadership(2, 1, func(error) {})
			require.NotNil(t, leader.core.ChangeMembership(test.second, second.done))
			for range 4 * leader.core.cfg.ElectionTicks {
				env.tickDropping(raftpb.MsgTimeoutNow)
			}

			assert.Equal(t, 1, second.calls)
			if test.wantErr == "" {
				assert.NoError(t, second.err)
			} else {
				assert.ErrorIs(t, second.err, ErrRejected)
				assert.ErrorContains(t, second.err, test.wantErr)
			}
			assert.Equal(t, test.wantVoters, sortedIDs(leader.core.membership.GetVoters()))
		})
	}
}

// tickDropping ticks every node once and delivers all messages except those of one type.
func (env *testCluster) tickDropping(dropped raftpb.MessageType) {
	for _, n := range env.nodes {
		n.core.Tick()
		n.runUntilIdle()
	}
	for len(env.inFlight) > 0 {
		if env.inFlight[0].GetType() == dropped {
			env.inFlight = env.inFlight[1:]
			continue
		}
		env.deliver(0)
	}
}

// The node has received entries, but has not applied the one that names its cluster.
func TestJoiningNodeRejectsInit(t *testing.T) {
	n := newTestCluster(t, 1, 10, 1).nodes[0]
	require.NoError(t, n.log.Append(emptyEntries(1, 1), nil))
	_, err := n.core.Init(0xc2, n.member())
	assert.ErrorIs(t, err, ErrRejected)
}

// commitWithoutApplying delivers appends and their responses until the leader has committed its log.
func (env *testCluster) commitWithoutApplying() {
	env.nodes[0].advance()
	env.deliverOnly(raftpb.MsgApp, raftpb.MsgAppResp)
	require.Greater(env.t, env.nodes[0].core.confIndex, env.nodes[0].core.applied)
}

func TestChangeSucceedsOnlyOnceItIsApplied(t *testing.T) {
	env := formedCluster(t, 3)
	leader := env.nodes[0].core
	var result changeResult
	change := leader.ChangeMembership(AddLearner(env.addNode().member()), result.done)
	env.commitWithoutApplying()
	leader.Tick()
	require.Zero(t, result.calls)
	leader.CancelChange(change, context.Canceled)
	assert.ErrorIs(t, result.err, ErrUnknownOutcome)
}

// The change waits for the removal of node 4, which an earlier caller has proposed, and is canceled.
func TestOutcomeOfACanceledChangeThatWasNotProposed(t *testing.T) {
	for name, tt := range map[string]struct {
		change      ChangeFunc
		wantUnknown bool
	}{
		"the removal does the same":       {change: RemoveNode(4), wantUnknown: true},
		"the removal makes it impossible": {change: Promote(4)},
	} {
		env := formedCluster(t, 4)
		leader := env.nodes[0].core
		leader.CancelChange(leader.ChangeMembership(RemoveNode(4), new(changeResult).done), context.Canceled)
		var result changeResult
		change := leader.ChangeMembership(tt.change, result.done)
		env.commitWithoutApplying()
		leader.CancelChange(change, context.Canceled)
		require.ErrorIs(t, result.err, context.Canceled, name)
		assert.Equal(t, tt.wantUnknown, errors.Is(result.err, ErrUnknownOutcome), name)
	}
}

// jointCluster returns a cluster of four nodes whose leader has applied the start of a change of voters. The
// entry that ends it has been lost.
func jointCluster(t *testing.T, voters ...uint64) *testCluster {
	t.Helper()
	env := formedCluster(t, 4)
	leader := env.nodes[0]
	change := leader.core.ChangeMembership(SetVoters(voters, true), new(changeResult).done)
	leader.core.CancelChange(change, context.Canceled)
	env.commitWithoutApplying()
	leader.runUntilIdle()
	env.inFlight = nil
	require.True(t, isJoint(leader.core.membership))
	return env
}

// Raft would replace each attempt with an empty entry.
func TestChangeIsNotProposedDuringAJointConfiguration(t *testing.T) {
	env := jointCluster(t, 1, 2)
	leader := env.nodes[0]
	before := leader.core.Status().LastIndex
	leader.core.ChangeMembership(RemoveNode(4), new(changeResult).done)
	env.tickDropping(raftpb.MsgApp)
	assert.Equal(t, before, leader.core.Status().LastIndex)
}
