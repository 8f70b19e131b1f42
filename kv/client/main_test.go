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
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	no      = kvv1.Applied_APPLIED_NO
	unknown = kvv1.Applied_APPLIED_UNKNOWN
	stale   = client.ReadStale
	lin     = client.ReadLinearizable
)

// open returns a client of some nodes of a cluster, by default of all.
func open(tb testing.TB, cluster *clienttest.Cluster, ids ...uint64) *client.Client {
	tb.Helper()
	cfg := client.Config{RefreshInterval: -1}
	for _, id := range ids {
		cfg.Endpoints = append(cfg.Endpoints, cluster.Node(id).Address)
	}
	if len(ids) == 0 {
		cfg.Endpoints = cluster.Addresses()
	}
	return openConfig(tb, cfg)
}

func openConfig(tb testing.TB, cfg client.Config) *client.Client {
	tb.Helper()
	c, err := client.New(cfg)
	require.NoError(tb, err)
	tb.Cleanup(func() {
		assert.NoError(tb, c.Close())
	})
	return c
}

// soon is the timeout for calls that must not succeed. Everything else takes less time on
// any machine.
const soon = time.Second

// failed requires an error with this code and outcome.
func failed(tb testing.TB, err error, code codes.Code, applied kvv1.Applied) {
	tb.Helper()
	require.Error(tb, err)
	require.Equal(tb, code, status.Code(err), "%v", err)
	require.Equal(tb, applied, client.Applied(err), "%v", err)
}

// putAll writes n keys at the same time.
func putAll(ctx context.Context, t *testing.T, c *client.Client, n int) {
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
