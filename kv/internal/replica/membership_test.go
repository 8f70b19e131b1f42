package replica

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// A change may wait until an abandoned earlier change is applied. Then it succeeds if the
// membership is as requested, or fails with the reason why the request has become
// impossible.
func TestChangeAfterCanceledChange(t *testing.T) {
	type change = func(*core, func(*kvv1.Membership, error)) *pendingChange
	voters := func(ids ...uint64) change {
		return func(c *core, done func(*kvv1.Membership, error)) *pendingChange {
			return c.ChangeMembership(SetVoters(ids, true), done)
		}
	}
	remove := func(id uint64) change {
		return func(c *core, done func(*kvv1.Membership, error)) *pendingChange {
			return c.ChangeMembership(RemoveNode(id), done)
		}
	}
	for _, test := range []struct {
		name            string
		givenUp, second change
		voters          []uint64
		problem         string
	}{
		{"other voters", voters(1, 2, 4), voters(1, 2, 5), []uint64{1, 2, 5}, ""},
		{"the same voters", voters(1, 2, 4), voters(1, 2, 4), []uint64{1, 2, 4}, ""},
		{"voters of which one is removed", remove(5), voters(1, 2, 5), []uint64{1, 2, 3}, "node 5 was removed: an id is not used twice"},
		{"removal of what became the last voter", voters(1), remove(1), []uint64{1}, "node 1 is the last voter"},
		{"removal of what is removed", remove(5), remove(5), []uint64{1, 2, 3}, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			env := formedCluster(t, 5)
			leader := env.nodes[0]
			var unknown error
			first := test.givenUp(leader.core, func(_ *kvv1.Membership, err error) { unknown = err })
			leader.core.CancelChange(first, errors.New("given up"))
			require.ErrorIs(t, unknown, ErrUnknownOutcome, "the change that was given up gets %v", unknown)
			// Raft accepts no proposals during a leadership transfer.
			leader.core.TransferLeadership(2, func(error) {})
			calls, result := 0, error(nil)
			require.NotNil(t, test.second(leader.core, func(_ *kvv1.Membership, err error) { calls, result = calls+1, err }))
			for range 4 * leader.core.cfg.ElectionTicks {
				env.tickDropping(raftpb.MsgTimeoutNow)
			}
			assert.Equal(t, 1, calls)
			if test.problem == "" {
				assert.NoError(t, result)
			} else {
				assert.ErrorIs(t, result, ErrRejected)
				assert.ErrorContains(t, result, test.problem)
			}
			assert.Equal(t, test.voters, sortedIDs(leader.core.membership.GetVoters()))
		})
	}
}

// tickDropping runs one tick and loses all messages of one type.
func (env *testCluster) tickDropping(lost raftpb.MessageType) {
	for _, n := range env.nodes {
		n.core.Tick()
		n.runUntilIdle()
	}
	for len(env.inFlight) > 0 {
		if env.inFlight[0].GetType() == lost {
			env.inFlight = env.inFlight[1:]
			continue
		}
		env.deliver(0)
	}
}
