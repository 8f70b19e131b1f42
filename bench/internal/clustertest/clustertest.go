// Package clustertest starts clusters for tests.
package clustertest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
)

// Start starts a cluster that ends with the test.
func Start(t *testing.T, cfg cluster.Config) *cluster.Cluster {
	t.Helper()
	c, err := cluster.Start(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, c.Close()) })
	return c
}

// WithStableLeader makes elections so slow that none happens after the start, even if a process gets no CPU for
// seconds.
func WithStableLeader(cfg cluster.Config) cluster.Config {
	cfg.Node.Tick = 500 * time.Millisecond
	return cfg
}
