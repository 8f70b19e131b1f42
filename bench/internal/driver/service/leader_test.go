package service

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

const withStatus = rawCalls + "status: {call: GET /status, leader: leader=true, id: 'id=(\\w+)'}"

// fakeNode accepts all operations, even as a replica, unless it has failed.
type fakeNode struct {
	id                 string
	isLeader, isFailed atomic.Bool
	polls, operations  atomic.Int64
}

func (n *fakeNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case n.isFailed.Load():
		w.WriteHeader(http.StatusInternalServerError)
	case r.URL.Path == "/status":
		n.polls.Add(1)
		_, _ = fmt.Fprintf(w, "id=%s leader=%t", n.id, n.isLeader.Load())
	default:
		n.operations.Add(1)
	}
}

func serveNodes(t *testing.T, ids ...string) (nodes []*fakeNode, endpoints []string) {
	for _, id := range ids {
		n := &fakeNode{id: id}
		nodes = append(nodes, n)
		endpoints = append(endpoints, serveHTTP(t, n))
	}
	return nodes, endpoints
}

// A replica that has lost its primary may serve stale values, and its status cannot tell.
func TestNoOperationGoesToAReplica(t *testing.T) {
	nodes, endpoints := serveNodes(t, "a", "b")
	leader, replica := nodes[0], nodes[1]
	leader.isLeader.Store(true)
	c := newFixture(t, withStatus, endpoints...).client()
	put := func() error { return c.Put(t.Context(), []byte("k"), nil) }
	require.NoError(t, put())

	leader.isFailed.Store(true)
	pollsBefore := replica.polls.Load()
	testutil.Eventually(t, "the client has looked for a leader for a while", func() bool {
		return put() == nil || replica.polls.Load() > pollsBefore+5
	})
	require.Error(t, put())
	assert.Zero(t, replica.operations.Load())

	replica.isLeader.Store(true)
	testutil.Eventually(t, "a put at the new leader", func() bool { return put() == nil })
}

func TestTwoLeadersAreNoted(t *testing.T) {
	nodes, endpoints := serveNodes(t, "a", "b", "c")
	nodes[1].isLeader.Store(true)
	assert.Empty(t, newFixture(t, withStatus, endpoints...).client().Notes())

	nodes[2].isLeader.Store(true)
	f := newFixture(t, withStatus, endpoints...)
	c := f.client()
	require.Len(t, c.Notes(), 1)
	assert.Contains(t, c.Notes()[0], endpoints[1]+" and "+endpoints[2]+" each claim to be the leader")
	require.NoError(t, c.Put(t.Context(), []byte("k"), nil))
	assert.EqualValues(t, 1, nodes[1].operations.Load())

	f.connection.External = false
	assert.Contains(t, f.client().Notes()[0], "node 2 and node 3 each claim")

	proxied := []string{endpoints[1], serveHTTP(t, nodes[1])}
	assert.Empty(t, newFixture(t, withStatus, proxied...).client().Notes(), "both reach the same node")
}

func TestTwoLeadersDuringAFaultAreNoError(t *testing.T) {
	nodes, endpoints := serveNodes(t, "a", "b", "c")
	nodes[0].isLeader.Store(true)
	f := newFixture(t, withStatus, endpoints...)
	c := f.client()

	nodes[0].isFailed.Store(true)
	nodes[1].isLeader.Store(true)
	nodes[2].isLeader.Store(true)
	testutil.Eventually(t, "a put at a new leader", func() bool { return c.Put(t.Context(), []byte("k"), nil) == nil })
	assert.Empty(t, c.Notes())
	_, err := f.Leader(t.Context(), f.connection)
	assert.NoError(t, err)
}
