package cluster_test

import (
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/clustertest"
	"raftlab/internal/testutil"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

func durable(sync string, saveAfter setting.Size) node.Config {
	return node.Config{Storage: node.StorageWAL, Sync: sync, SnapshotThresholdSize: saveAfter}
}

// defaultKills is how often TestNothingDurableIsLost kills all nodes. `make soak` sets a higher
// number with RAFTLAB_KILLS.
const defaultKills = 3

func kills(t *testing.T) int {
	t.Helper()
	text := os.Getenv("RAFTLAB_KILLS")
	if text == "" {
		return defaultKills
	}
	n, err := strconv.Atoi(text)
	require.NoError(t, err, "RAFTLAB_KILLS %q is not a number from 1", text)
	require.GreaterOrEqual(t, n, 1, "RAFTLAB_KILLS %q is not a number from 1", text)
	return n
}

// All three processes are killed under load, again and again. After each restart every key has the
// last acknowledged value or a later one.
func TestNothingDurableIsLost(t *testing.T) {
	testutil.SkipIfShort(t)
	// With so small a limit, nodes save snapshots and truncate the journal all the time.
	c := clustertest.Start(t, cluster.Config{Topology: cluster.Processes, ServerBin: serverBin, Node: durable("batched", 64<<10)})
	ctx := testutil.ContextWithTimeout(t, 10*time.Minute)
	for range kills(t) {
		w := startWriters(ctx, t, c)
		_ = testutil.Sleep(ctx, 200*time.Millisecond)
		nodes := c.Nodes()
		var killing sync.WaitGroup
		for _, n := range nodes {
			killing.Go(func() { assert.NoError(t, n.Kill()) })
		}
		killing.Wait()
		w.end()
		for _, n := range nodes {
			_, err := c.Restart(ctx, n.ID)
			require.NoError(t, err)
		}
		_, err := c.Leader(ctx)
		require.NoError(t, err)
		w.check(ctx, t)
	}
}

// A node that lost its data folder is refused, and another takes its place.
func TestLostFolderIsReplaced(t *testing.T) {
	c := clustertest.Start(t, cluster.Config{Topology: cluster.Processes, ServerBin: serverBin, Node: durable("batched", 64<<20)})
	ctx := testutil.Context(t)
	require.NoError(t, c.Node(3).Kill())
	require.NoError(t, os.RemoveAll(c.DataDir(3)))
	again, err := c.Restart(ctx, 3)
	if err == nil { // it was ready before it heard of the others
		select {
		case <-again.Done():
		case <-ctx.Done():
			t.Fatal("node 3 came back without its memory and runs")
		}
	} else {
		require.ErrorContains(t, err, "node 3 restarted without its data")
	}
	admin := newClient(t, c)
	_, err = admin.RemoveNode(ctx, 3)
	require.NoError(t, err)
	added, err := c.AddLearner(ctx)
	require.NoError(t, err)
	assert.EqualValues(t, 4, added.ID)
	_, err = admin.ChangeMembership(ctx, []uint64{1, 2, added.ID}, false)
	require.NoError(t, err)
}
