package replica

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// A member may take over an address that another member still has on record, so two
// members can swap addresses. A new node may not.
func TestAddLearnerAddressConflicts(t *testing.T) {
	at := func(id uint64, address, peerAddress string) *kvv1.Member {
		return &kvv1.Member{Id: id, Incarnation: 10 + id, Address: address, PeerAddress: peerAddress}
	}
	node := func(id uint64, address string) *kvv1.Member { return at(id, address, "peer-"+address) }
	m := &kvv1.Membership{Voters: []uint64{1, 2}, Nodes: []*kvv1.Member{node(1, "a"), node(2, "b")}}
	for _, test := range []struct {
		node *kvv1.Member
		want string
	}{
		{node(2, "b"), "[] <nil>"},
		{node(2, "c"), "[ConfChangeUpdateNode] <nil>"},
		{node(2, "a"), "[ConfChangeUpdateNode] <nil>"},
		{node(3, "c"), "[ConfChangeAddLearnerNode] <nil>"},
		{node(3, "b"), "[] refused: address b belongs to node 2: correct this node's address, or remove node 2 if it is gone"},
		{at(3, "b", "peer-c"), "[] refused: address b belongs to node 2: correct this node's address, or remove node 2 if it is gone"},
		{at(3, "c", "peer-b"), "[] refused: address peer-b belongs to node 2: correct this node's address, or remove node 2 if it is gone"},
	} {
		change, err := AddLearner(test.node)(m)
		kinds := []string{}
		for _, c := range change.GetChanges() {
			kinds = append(kinds, c.GetType().String())
		}
		assert.Equal(t, test.want, fmt.Sprint(kinds, " ", err), test.node)
	}
}

// A learner that is down gets no vote, although it had the whole log: the cluster would depend on it.
func TestUnreachableLearnerIsNotPromoted(t *testing.T) {
	env := newTestCluster(t, 4, 5, 1)
	env.form() // node 4 is a learner
	env.partitioned = 4
	for range 3 {
		env.settle()
	}
	c := env.nodes[0].core
	c.ChangeMembership(SetVoters([]uint64{1, 2, 3, 4}, true), func(_ *kvv1.Membership, err error) { t.Errorf("the change ended: %v", err) })
	env.settle()
	require.Equal(t, []uint64{1, 2, 3}, c.membership.GetVoters())
}

// A learner gets its vote although it lacks a few entries: under load it always does.
func TestIsCaughtUp(t *testing.T) {
	p := Progress{Replicating: true, RecentActive: true, Match: 1000}
	assert.True(t, isCaughtUp(p, p.Match+maxCatchUpLag))
	assert.False(t, isCaughtUp(p, p.Match+maxCatchUpLag+1))
}
