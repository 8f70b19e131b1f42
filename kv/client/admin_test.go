package client_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/clienttest"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
)

// Calls that need the leader find it, and calls about a specific node go to that node.
func TestAdministration(t *testing.T) {
	cluster := clienttest.Start(t, 3)
	cluster.SetLeader(3)
	c := newClient(t, cluster)
	ctx := testutil.Context(t)
	r, err := c.Init(ctx, false)
	require.NoError(t, err)
	require.EqualValues(t, 1, r.GetNodeId())
	m, err := c.AddLearner(ctx, 4, "127.0.0.1:9")
	require.NoError(t, err)
	require.Len(t, m.GetVoters(), 3)
	leader, err := c.TransferLeadership(ctx, 2)
	require.NoError(t, err)
	require.EqualValues(t, 2, leader.GetLeaderId())
	st, err := c.Status(ctx, cluster.Node(3).Address, true)
	require.NoError(t, err)
	require.EqualValues(t, 3, st.GetNodeId())
}

func TestAdministrationRetries(t *testing.T) {
	t.Parallel()
	cluster := clienttest.Start(t, 1)
	c := newClient(t, cluster)
	node := cluster.Node(1)
	node.Script(clienttest.RemoveNode, clienttest.Step{
		Err: clienttest.Rejection(codes.FailedPrecondition, "another change is in progress"),
	})
	_, err := c.RemoveNode(testutil.Context(t), 2)
	requireFailure(t, err, codes.FailedPrecondition, appliedNo)
	node.Script(clienttest.Init, clienttest.Step{Delay: time.Minute})
	_, err = c.Init(testutil.ContextWithTimeout(t, shortTimeout), false)
	requireFailure(t, err, codes.DeadlineExceeded, appliedUnknown)
	node.Script(clienttest.Status, clienttest.Step{Err: status.Error(codes.Unavailable, "stopping")})
	_, err = c.Status(testutil.Context(t), "", false) // makes one attempt
	requireFailure(t, err, codes.Unavailable, appliedNo)
}

// The client retries a membership change after the leader is lost, and keeps retrying while an
// earlier attempt may still be in progress. If the outcome remains unknown, the error says so.
func TestMembershipChangesAreRetried(t *testing.T) {
	for _, test := range []struct {
		rpc  string
		call func(context.Context, *client.Client) error
	}{
		{clienttest.AddLearner, func(ctx context.Context, c *client.Client) error {
			_, err := c.AddLearner(ctx, 4, "127.0.0.1:9")
			return err
		}},
		{clienttest.ChangeMembership, func(ctx context.Context, c *client.Client) error {
			_, err := c.ChangeMembership(ctx, []uint64{1, 2}, true)
			return err
		}},
		{clienttest.RemoveNode, func(ctx context.Context, c *client.Client) error {
			_, err := c.RemoveNode(ctx, 2)
			return err
		}},
	} {
		t.Run(test.rpc, func(t *testing.T) {
			cluster := clienttest.Start(t, 2)
			c := newClient(t, cluster)
			node := cluster.Node(1)
			lost := clienttest.Step{Err: clienttest.UnknownOutcome(codes.Unavailable, "leadership was lost")}
			busy := clienttest.Step{Err: clienttest.Rejection(codes.FailedPrecondition, "another change is in progress")}
			cluster.Node(2).Script(test.rpc, busy)
			node.Script(test.rpc, lost, busy, busy)
			assert.NoError(t, test.call(testutil.Context(t), c), "the change was not retried")
			node.Script(test.rpc, clienttest.Step{Err: clienttest.UnknownOutcome(codes.DeadlineExceeded, "time is up")})
			err := test.call(testutil.Context(t), c)
			requireFailure(t, err, codes.DeadlineExceeded, appliedUnknown)
		})
	}
}

func TestErrorText(t *testing.T) {
	cluster := clienttest.Start(t, 2)
	cluster.SetLeader(2)
	c := newClientWithConfig(t, client.Config{Endpoints: cluster.Addresses(), RetryTimeout: -1, RefreshInterval: -1})
	_, err := c.Put(t.Context(), []byte("k"), nil)
	require.EqualError(t, err, "Put: FailedPrecondition: not the leader (leader is node 2 at "+cluster.Node(2).Address+")")
	inner := errors.Unwrap(err)
	require.Equal(t, codes.FailedPrecondition, status.Code(inner), "unwraps to %v", inner)
	require.Equal(t, 2, len(status.Convert(inner).Details()), "unwraps to %v", inner)
	cluster.Node(2).Script(clienttest.Put, clienttest.Step{Err: clienttest.UnknownOutcome(codes.Internal, "broken")})
	_, err = c.Put(t.Context(), []byte("k"), nil)
	require.EqualError(t, err, "Put: Internal: broken (outcome unknown: it may have been applied)")
}

func TestNoNodeResponds(t *testing.T) {
	c := newClientWithConfig(t, client.Config{Endpoints: []string{"127.0.0.1:1", "127.0.0.1:2"}, RefreshInterval: -1})
	_, err := c.FirstStatus(testutil.Context(t))
	require.EqualError(t, err,
		"Status: Unavailable: no node responded: 127.0.0.1:1: connection refused, 127.0.0.1:2: connection refused")
}

// The background refresh continues after a node has failed to respond.
func TestRefreshContinuesAfterFailure(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	failing := clienttest.Step{Err: clienttest.Rejection(codes.Unavailable, "stopping")}
	cluster.Node(1).Script(clienttest.Status, failing, failing, failing)
	newClientWithConfig(t, client.Config{
		Endpoints:       cluster.Addresses(),
		RefreshInterval: time.Millisecond,
		RetryTimeout:    -1,
	})
	assert.Eventually(t, func() bool { return cluster.Node(1).CallCount(clienttest.Status) > 5 },
		time.Minute, time.Millisecond)
}

// A partitioned node does not hide that the other nodes have a leader.
func TestStatusPrefersANodeWithALeader(t *testing.T) {
	cluster := clienttest.Start(t, 2)
	cluster.SetLeader(0)
	c := newClientWithConfig(t, client.Config{Endpoints: cluster.Addresses(), RefreshInterval: -1})
	st, err := c.FirstStatus(testutil.Context(t))
	require.NoError(t, err)
	require.EqualValues(t, 1, st.GetNodeId(), "without a leader")
	cluster.Node(2).Script(clienttest.Status, clienttest.Step{Before: func() { cluster.SetLeader(2) }})
	st, err = c.FirstStatus(testutil.Context(t))
	require.NoError(t, err)
	require.EqualValues(t, 2, st.GetNodeId())
}

// If the leader responds at an endpoint, the client keeps using that endpoint, because the
// advertised address may be unreachable.
func TestRefreshKeepsTheLeadersEndpoint(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	c := newClientWithConfig(t, client.Config{Endpoints: cluster.Addresses(), RetryTimeout: -1, RefreshInterval: -1})
	cluster.Node(1).Address = "127.0.0.1:1"
	require.NoError(t, c.Refresh(t.Context()))
	_, err := c.Put(t.Context(), []byte("k"), nil)
	require.NoError(t, err)
}
