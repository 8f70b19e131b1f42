package replica

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// An existing member may take over an address that is still on record for another member, so that
// two members can swap addresses. A new node may not.
func TestAddLearnerAddressConflicts(t *testing.T) {
	member := func(id uint64, address, peerAddress string) *kvv1.Member {
		return &kvv1.Member{Id: id, Incarnation: 10 + id, Address: address, PeerAddress: peerAddress}
	}
	node := func(id uint64, address string) *kvv1.Member { return member(id, address, "peer-"+address) }
	m := &kvv1.Membership{Voters: []uint64{1, 2}, Nodes: []*kvv1.Member{node(1, "a"), node(2, "b")}}
	conflict := func(address string) string {
		return "[] rejected: address " + address +
			" belongs to node 2: correct this node's address, or remove node 2 if it is gone"
	}
	for _, test := range []struct {
		node *kvv1.Member
		want string
	}{
		{node: node(2, "b"), want: "[] <nil>"},
		{node: node(2, "c"), want: "[ConfChangeUpdateNode] <nil>"},
		{node: node(2, "a"), want: "[ConfChangeUpdateNode] <nil>"},
		{node: node(3, "c"), want: "[ConfChangeAddLearnerNode] <nil>"},
		{node: node(3, "b"), want: conflict("b")},
		{node: member(3, "b", "peer-c"), want: conflict("b")},
		{node: member(3, "c", "peer-b"), want: conflict("peer-b")},
	} {
		change, err := AddLearner(test.node)(m)
		kinds := []string{}
		for _, c := range change.GetChanges() {
			kinds = append(kinds, c.GetType().String())
		}
		assert.Equal(t, test.want, fmt.Sprint(kinds, " ", err), test.node)
	}
}

// A learner that is down is not promoted even if it has the whole log, because the quorum would
// then depend on it.
func TestUnreachableLearnerIsNotPromoted(t *testing.T) {
	env := newTestCluster(t, 4, 5, 1)
	env.form() // node 4 is a learner
	env.partitioned = 4
	for range 3 {
		env.settle()
	}
	c := env.nodes[0].core
	c.ChangeMembership(SetVoters([]uint64{1, 2, 3, 4}, true), func(_ *kvv1.Membership, err error) {
		t.Errorf("the change completed with err=%v, but should still be waiting", err)
	})
	env.settle()
	require.Equal(t, []uint64{1, 2, 3}, c.membership.GetVoters())
}

func TestAnyNodeButTheLastVoterCanBeRemoved(t *testing.T) {
	m := &kvv1.Membership{Voters: []uint64{1}, Learners: []uint64{2}, Nodes: []*kvv1.Member{{Id: 1}, {Id: 2}}}
	_, err := RemoveNode(1)(m)
	require.ErrorIs(t, err, ErrRejected)
	_, err = RemoveNode(2)(m)
	assert.NoError(t, err)
}

// The quorum needs an outgoing voter until the joint configuration ends.
func TestChangeOfVotersIsIncompleteWhileItIsJoint(t *testing.T) {
	old := &kvv1.Membership{Voters: []uint64{1, 2}, Nodes: []*kvv1.Member{{Id: 1}, {Id: 2}}}
	joint := nextMembership(old, &raftpb.ConfState{Voters: []uint64{1}, VotersOutgoing: []uint64{1, 2}}, nil)
	assert.NotNil(t, joint.Member(2), "the record with the addresses of the outgoing voter")

	request, err := SetVoters([]uint64{1}, false)(joint)
	require.NoError(t, err)
	assert.NotNil(t, request, "nil would mean that the voters have been replaced")
}

// Only a node that is promoted has to catch up.
func TestUnreachableVoterCanBeRemoved(t *testing.T) {
	env := formedCluster(t, 3)
	env.commitWithout(env.nodes[2], 1)
	env.partitioned = 3
	var result changeResult
	env.nodes[0].core.ChangeMembership(RemoveNode(3), result.done)
	env.runWithoutTicks(nil)
	assert.Equal(t, changeResult{calls: 1}, result)
}
