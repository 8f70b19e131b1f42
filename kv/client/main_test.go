package client_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/clienttest"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

func TestMain(m *testing.M) {
	testutil.InstallResolver()
	goleak.VerifyTestMain(m)
}

const (
	appliedNo      = kvv1.Applied_APPLIED_NO
	appliedUnknown = kvv1.Applied_APPLIED_UNKNOWN
	stale          = client.ReadStale
	linearizable   = client.ReadLinearizable
)

// newClient returns a client whose endpoints are the given nodes, or all nodes if none are given.
func newClient(tb testing.TB, cluster *clienttest.Cluster, ids ...uint64) *client.Client {
	tb.Helper()
	cfg := client.Config{RefreshInterval: -1}
	for _, id := range ids {
		cfg.Endpoints = append(cfg.Endpoints, cluster.Node(id).Address)
	}
	if len(ids) == 0 {
		cfg.Endpoints = cluster.Addresses()
	}
	return newClientWithConfig(tb, cfg)
}

func newClientWithConfig(tb testing.TB, cfg client.Config) *client.Client {
	tb.Helper()
	c, err := client.New(cfg)
	require.NoError(tb, err)
	tb.Cleanup(func() {
		assert.NoError(tb, c.Close())
	})
	return c
}

// shortTimeout is the timeout for calls that are expected to time out. All other calls take less
// time than this on any machine.
const shortTimeout = time.Second

// requireFailure requires err to have the given code and outcome.
func requireFailure(tb testing.TB, err error, code codes.Code, applied kvv1.Applied) {
	tb.Helper()
	require.Error(tb, err)
	require.Equal(tb, code, status.Code(err), "%v", err)
	require.Equal(tb, applied, client.Applied(err), "%v", err)
}

// putConcurrently writes n keys from n goroutines.
func putConcurrently(ctx context.Context, t *testing.T, c *client.Client, n int) {
	t.Helper()
	var callers sync.WaitGroup
	for i := range n {
		callers.Go(func() {
			_, err := c.Put(ctx, fmt.Appendf(nil, "k%d", i), []byte("v"))
			assert.NoError(t, err)
		})
	}
	callers.Wait()
}
