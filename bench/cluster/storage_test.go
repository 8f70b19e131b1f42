package cluster_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/internal/testutil"
	"raftlab/kv/node"
)

func TestChildProcessesKeepTheLogInMemoryByDefault(t *testing.T) {
	ctx := testutil.Context(t)
	c, err := cluster.Start(ctx, cluster.Config{Topology: cluster.MultiProcess, ServerBin: serverBin, Nodes: 1})
	require.NoError(t, err)
	defer c.Close() //nolint:errcheck // the test is over
	status, err := newClient(t, c).Status(ctx, c.Node(1).Addr, false)
	require.NoError(t, err)
	assert.Equal(t, node.StorageMemory, status.GetConfig()["storage"])
}
