package cluster_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/testsupport/clustertest"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// A paused leader keeps its connections open. With AttemptTimeout, a session still finds the new
// leader. Without it, the session would wait for gRPC's keepalive, which this test effectively
// disables.
func TestSessionFailsOverFromPausedLeader(t *testing.T) {
	testutil.SkipIfShort(t)
	c := clustertest.Start(t, cluster.Config{Topology: cluster.MultiProcess, ServerBin: serverBin})
	cl, err := client.New(client.Config{
		Endpoints: c.Endpoints(), AttemptTimeout: 500 * time.Millisecond,
		DialOptions: []grpc.DialOption{grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: time.Hour})},
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = cl.Close() })
	s, err := cl.OpenSession(testutil.Context(t), 0)
	require.NoError(t, err)
	leader, err := c.Leader(testutil.Context(t))
	require.NoError(t, err)
	require.NoError(t, leader.Pause())
	defer func() {
		assert.NoError(t, leader.Resume())
	}()
	r, err := s.Put(testutil.Context(t), []byte("k"), nil)
	if err != nil || r.GetVersion() != 1 {
		t.Errorf("Put = version %d, %v; want version 1", r.GetVersion(), err)
	}
}

// An abandoned session expires. A retry of its last write then has an unknown outcome.
func TestSessionExpires(t *testing.T) {
	testutil.SkipIfShort(t)
	c := clustertest.Start(t, cluster.Config{Topology: cluster.InProcess, Nodes: 1})
	ctx := testutil.Context(t)
	closingClient := newClient(t, c)
	remainingClient := newClient(t, c)
	// The client renews a session every third of its TTL, and a busy machine may stall for 2 s.
	const ttl = 4 * time.Second
	renewed, err := remainingClient.OpenSession(ctx, ttl)
	require.NoError(t, err)
	s, err := closingClient.OpenSession(ctx, time.Second)
	require.NoError(t, err)
	require.NoError(t, closingClient.Close())
	conn, err := grpc.NewClient(c.Nodes()[0].Addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	raw := kvv1.NewKVClient(conn)
	put := &kvv1.PutRequest{Key: []byte("k"), Session: &kvv1.SessionCommand{SessionId: s.ID(), Sequence: 1}}
	_, err = raw.Put(ctx, put)
	require.NoError(t, err)
	testutil.Eventually(t, "the session expires", func() bool {
		if _, err := renewed.Put(ctx, []byte("other"), nil); err != nil { // advances the store's clock
			t.Fatal(err)
		}
		_, err := raw.RenewSession(ctx, &kvv1.RenewSessionRequest{SessionId: s.ID() + 1000})
		require.Equal(t, codes.FailedPrecondition, status.Code(err), "renewing an unknown session: %v", err)
		_, err = raw.Put(ctx, put)
		st := status.Convert(err)
		if st.Code() == codes.OK {
			time.Sleep(ttl + ttl/8) // because each put renews the session
			return false
		}
		for _, d := range st.Details() {
			if o, ok := d.(*kvv1.Outcome); ok && o.GetApplied() != kvv1.Applied_APPLIED_UNKNOWN {
				t.Fatalf("the retry of an applied write has the outcome %v, want unknown", o.GetApplied())
			}
		}
		return true
	})
	_, err = renewed.Put(ctx, []byte("other"), nil)
	assert.NoError(t, err, "the renewed session")
	var e *client.Error
	_, err = s.Put(ctx, []byte("k"), nil)
	assert.True(t, errors.As(err, &e), "a write after Close: %v", err)
}
