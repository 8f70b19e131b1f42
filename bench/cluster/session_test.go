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
	"raftlab/bench/internal/clustertest"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// A paused leader keeps its connections open. With AttemptTimeout, a session finds the new leader
// anyway; without, it would wait for gRPC's keepalive, which this test turns off in effect.
func TestSessionLeavesAStoppedLeader(t *testing.T) {
	testutil.SkipIfShort(t)
	c := clustertest.Start(t, cluster.Config{Topology: cluster.Processes, ServerBin: serverBin})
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
		t.Errorf("version %d, %v", r.GetVersion(), err)
	}
}

// An abandoned session expires. The outcome of its repeated write is then reported as unknown.
func TestSessionEnds(t *testing.T) {
	testutil.SkipIfShort(t)
	c := clustertest.Start(t, cluster.Config{Topology: cluster.InProcess, Nodes: 1})
	ctx := testutil.Context(t)
	leaves, stays := newClient(t, c), newClient(t, c)
	// The client renews a session every third of its TTL, and a busy machine may stall for 2 s.
	const ttl = 4 * time.Second
	kept, err := stays.OpenSession(ctx, ttl)
	require.NoError(t, err)
	s, err := leaves.OpenSession(ctx, time.Second)
	require.NoError(t, err)
	require.NoError(t, leaves.Close())
	conn, err := grpc.NewClient(c.Nodes()[0].Addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	raw := kvv1.NewKVClient(conn)
	put := &kvv1.PutRequest{Key: []byte("k"), Session: &kvv1.SessionCommand{SessionId: s.ID(), Sequence: 1}}
	_, err = raw.Put(ctx, put)
	require.NoError(t, err)
	testutil.Eventually(t, "end of the session", func() bool {
		if _, err := kept.Put(ctx, []byte("other"), nil); err != nil { // advances the store's clock
			t.Fatal(err)
		}
		_, err := raw.RenewSession(ctx, &kvv1.RenewSessionRequest{SessionId: s.ID() + 1000})
		require.Equal(t, codes.FailedPrecondition, status.Code(err), "a session that never was: %v", err)
		st := status.Convert(func() error { _, err := raw.Put(ctx, put); return err }())
		if st.Code() == codes.OK {
			time.Sleep(ttl + ttl/8) // because each put renews the session
			return false
		}
		for _, d := range st.Details() {
			if o, ok := d.(*kvv1.Outcome); ok && o.GetApplied() != kvv1.Applied_APPLIED_UNKNOWN {
				t.Fatalf("a write that was applied before is said to be %v", o.GetApplied())
			}
		}
		return true
	})
	_, err = kept.Put(ctx, []byte("other"), nil)
	assert.NoError(t, err, "the session that was kept")
	var e *client.Error
	_, err = s.Put(ctx, []byte("k"), nil)
	assert.True(t, errors.As(err, &e), "a write after Close: %v", err)
}
