package client_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"raftlab/internal/clienttest"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
)

func TestReadModeNames(t *testing.T) {
	for _, name := range client.ReadModeNames() {
		mode, err := client.ParseReadMode(name)
		require.NoError(t, err, name)
		require.Equal(t, name, mode.String())
	}
	_, err := client.ParseReadMode("dirty")
	require.EqualError(t, err, `read="dirty" is not one of linearizable, lease, follower, stale`)
}

// Each read mode goes to the right nodes. The client starts at node 2 while node 1 is the leader,
// and makes nine reads in each mode. Rejected attempts count too.
func TestReadRouting(t *testing.T) {
	for _, tt := range []struct {
		mode client.ReadMode
		want [3]int
	}{
		{client.ReadLinearizable, [3]int{0, 9, 0}}, // the client doesn't know the leader
		{client.ReadLease, [3]int{9, 1, 0}},        // rejected once
		{client.ReadFollower, [3]int{3, 3, 3}},
		{client.ReadStale, [3]int{3, 3, 3}},
	} {
		cluster := clienttest.Start(t, 3)
		c := newClient(t, cluster, 2, 3, 1)
		ctx := testutil.Context(t)
		for range 9 {
			_, err := c.Get(ctx, []byte("k"), tt.mode)
			require.NoError(t, err)
		}
		for i, want := range tt.want {
			got := cluster.Node(uint64(i + 1)).CallCount(clienttest.Get)
			assert.Equal(t, want, got, "read=%s: reads at node %d", tt.mode, i+1)
		}
	}
}

func TestRefreshFindsTheLeaderForReads(t *testing.T) {
	cluster := clienttest.Start(t, 3)
	c := newClient(t, cluster, 2)
	ctx := testutil.Context(t)
	require.NoError(t, c.Refresh(ctx))
	_, err := c.Get(ctx, []byte("k"), linearizable)
	require.NoError(t, err)
	assert.Equal(t, 1, cluster.Node(1).CallCount(clienttest.Get), "reads at the leader")

	// A member learned by a refresh also gets its share of reads.
	for range 3 {
		_, err := c.Get(ctx, []byte("k"), stale)
		require.NoError(t, err)
	}
	assert.EqualValues(t, 1, cluster.Node(3).CallCount(clienttest.Get))
}

// Load-balanced reads never change the target, so a refresh has to move it away from a dead leader.
func TestRefreshFailsOverFromDeadNode(t *testing.T) {
	cluster := clienttest.Start(t, 2)
	c := newClient(t, cluster)
	ctx := testutil.Context(t)
	cluster.Node(1).Stop()
	first := c.Refresh(ctx)
	second := c.Refresh(ctx)
	require.Error(t, first, "refresh at the dead node")
	require.NoError(t, second, "refresh at the next node")
}

// When a load-balanced read fails at the leader, writes still go to the leader.
func TestLoadBalancedReadsDoNotRerouteWrites(t *testing.T) {
	cluster := clienttest.Start(t, 2)
	cluster.Node(1).Script(clienttest.Get, clienttest.Step{Err: clienttest.Rejection(codes.Unavailable, "busy")})
	c := newClient(t, cluster)
	ctx := testutil.Context(t)
	for range 2 {
		_, err := c.Get(ctx, []byte("k"), stale)
		require.NoError(t, err)
	}
	_, err := c.Put(ctx, []byte("k"), nil)
	assert.NoError(t, err)
	assert.Zero(t, cluster.Node(2).CallCount(clienttest.Put), "puts at the follower")
}
