package cluster_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/testsupport/clustertest"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	"raftlab/kv/node"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// While the nodes are restarted one by one, no read and no write in a session fails, and every other
// write is applied as often as its outcome says.
func TestRollingRestart(t *testing.T) {
	testutil.SkipIfShort(t)
	cfg := cluster.Config{Node: node.DefaultConfig(), DataRoot: t.TempDir()}
	cfg.Node.Storage = node.StorageWAL
	c := clustertest.Start(t, cfg)
	ctx := testutil.Context(t)

	var calls []func() bool
	for _, unary := range []bool{false, true} {
		for _, endpointsOnly := range []bool{false, true} {
			cl, err := client.New(client.Config{Endpoints: c.Endpoints(), Unary: unary, EndpointsOnly: endpointsOnly})
			require.NoError(t, err)
			t.Cleanup(func() { assert.NoError(t, cl.Close()) })
			calls = append(calls, checkedCalls(ctx, t, cl, fmt.Sprint(unary, endpointsOnly))...)
		}
	}

	var stop atomic.Bool
	var callers sync.WaitGroup
	defer callers.Wait()
	defer stop.Store(true)
	for _, call := range calls {
		callers.Go(func() {
			for call() && !stop.Load() {
			}
		})
	}

	for _, n := range c.Nodes() {
		require.NoError(t, n.Local().Stop(ctx))
		restarted, err := c.Restart(ctx, n.ID)
		require.NoError(t, err)
		cl, err := client.New(client.Config{Endpoints: []string{restarted.Addr}, EndpointsOnly: true})
		require.NoError(t, err)
		_, err = cl.Get(ctx, []byte("k"), client.ReadLinearizable) // waits until the node has caught up
		require.NoError(t, err)
		require.NoError(t, cl.Close())
	}
}

// checkedCalls returns functions that each make one kind of call, and report whether its result was
// correct. Their keys start with prefix.
func checkedCalls(ctx context.Context, t *testing.T, cl *client.Client, prefix string) []func() bool {
	t.Helper()
	session, err := cl.OpenSession(ctx, 0)
	require.NoError(t, err)
	read := func(mode client.ReadMode) func() bool {
		return func() bool {
			_, err := cl.Get(ctx, []byte(prefix), mode)
			return assert.NoError(t, err)
		}
	}

	var sessionWrites uint64
	writeInSession := func() bool {
		sessionWrites++
		resp, err := session.Put(ctx, []byte(prefix+"/session"), nil)
		return assert.NoError(t, err) && assert.Equal(t, sessionWrites, resp.GetVersion())
	}

	var succeeded, unknown uint64
	write := func() bool {
		resp, err := cl.Put(ctx, []byte(prefix+"/plain"), nil)
		if err != nil {
			unknown++
			return assert.Equal(t, kvv1.Applied_APPLIED_UNKNOWN, client.Applied(err), "not retried: %v", err)
		}
		succeeded++
		return assert.GreaterOrEqual(t, resp.GetVersion(), succeeded) &&
			assert.LessOrEqual(t, resp.GetVersion(), succeeded+unknown)
	}
	return []func() bool{read(client.ReadLinearizable), read(client.ReadStale), writeInSession, write}
}
