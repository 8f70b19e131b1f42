// Package clustertest starts raftkv clusters for raftlab's own tests.
package clustertest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
)

// Start starts a cluster and closes it when the test finishes. It fails the test on any error.
func Start(t *testing.T, cfg cluster.Config) *cluster.Cluster {
	t.Helper()
	c, err := cluster.Start(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, c.Close()) })
	return c
}

// WithStableLeader returns cfg with an election timeout so long that the first leader keeps its
// leadership, even if a process is starved of CPU for seconds.
func WithStableLeader(cfg cluster.Config) cluster.Config {
	cfg.Node.Tick = 500 * time.Millisecond
	return cfg
}
