package client

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"raftlab/internal/testutil"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// newTestRouter returns the router of a client with three endpoints on which nothing listens.
func newTestRouter(t *testing.T) *router {
	t.Helper()
	c, err := New(Config{Endpoints: []string{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"}, RefreshInterval: -1})
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c.router
}

// Many calls may fail at a former leader. The first failure changes the target, and later ones must
// not move it away from the new leader.
func TestLateFailuresDoNotChangeTarget(t *testing.T) {
	r := newTestRouter(t)
	former := r.target.Load()
	r.followHint(former, &kvv1.NotLeader{LeaderAddress: "127.0.0.1:2"})
	r.followHint(former, &kvv1.NotLeader{LeaderAddress: "127.0.0.1:3"})
	r.failOver(former)
	assert.Equal(t, "127.0.0.1:2", r.target.Load().address)
}

// The endpoints stay in use once the members are known, because the client may be unable to reach
// the members' advertised addresses.
func TestRingKeepsEndpoints(t *testing.T) {
	r := newTestRouter(t)
	r.updateMembers(&kvv1.Membership{Nodes: []*kvv1.Member{{Address: "127.0.0.1:2"}, {Address: "127.0.0.1:4"}}})
	var addresses []string
	for _, n := range *r.ring.Load() {
		addresses = append(addresses, n.address)
	}
	want := []string{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3", "127.0.0.1:4"}
	assert.Equal(t, want, addresses)
}

// A forwarded local port may have the same address that the leader advertises on its own machine,
// and yet lead to a follower.
func TestLeaderIsFoundByIDBeforeAddress(t *testing.T) {
	r := newTestRouter(t)
	for i, id := range []uint64{3, 2, 1} {
		r.endpoints[i].id.Store(id)
	}
	r.followHint(r.target.Load(), &kvv1.NotLeader{LeaderId: 1, LeaderAddress: "127.0.0.1:1"})
	assert.Equal(t, "127.0.0.1:3", r.target.Load().address)
}

// A node whose machine has vanished stays down, although attempts to connect neither succeed nor
// fail.
func TestVanishedNodeIsDown(t *testing.T) {
	hang := func(ctx context.Context, _ string) (net.Conn, error) { <-ctx.Done(); return nil, ctx.Err() }
	c, err := New(Config{
		Endpoints:       []string{"127.0.0.1:1"},
		RefreshInterval: -1,
		DialOptions:     []grpc.DialOption{grpc.WithContextDialer(hang)},
	})
	require.NoError(t, err)
	defer c.Close() //nolint:errcheck // always nil
	n := c.router.target.Load()
	n.conns[0].Connect()
	testutil.Eventually(t, "the client is connecting", func() bool {
		return n.conns[0].GetState() == connectivity.Connecting
	})
	n.lastFailure.Store(new(time.Now().Add(-time.Minute)))
	assert.True(t, n.isDown())
}
