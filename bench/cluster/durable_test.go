package cluster_test

import (
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/testsupport/clustertest"
	"raftlab/internal/testutil"
	"raftlab/internal/timer"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

func durableConfig(sync string, snapshotThreshold setting.Size) node.Config {
	return node.Config{Storage: node.StorageWAL, Sync: sync, SnapshotThresholdSize: snapshotThreshold}
}

// All three processes are killed repeatedly under load. After each restart, every key must have its
// last acknowledged value or a later one.
func TestNothingDurableIsLost(t *testing.T) {
	testutil.SkipIfShort(t)
	strategies := node.Config{}.Choices()["batching"]
	loops := node.Config{}.Choices()["raft-loop"]
	cases := len(strategies) * len(loops)
	for _, strategy := range strategies {
		for _, loop := range loops {
			t.Run("batching="+strategy.Name+",raft-loop="+loop.Name, func(t *testing.T) {
				kills := testutil.SoakSize(t, 12, 36) // spread over all cases
				killAllRepeatedly(t, strategy.Name, loop.Name, (kills+cases-1)/cases)
			})
		}
	}
}

func killAllRepeatedly(t *testing.T, batching, loop string, rounds int) {
	// With such a low threshold, the nodes constantly take snapshots and truncate the WAL.
	cfg := cluster.Config{Topology: cluster.MultiProcess, ServerBin: serverBin, Node: durableConfig("batched", 64<<10)}
	cfg.Node.Batching = batching
	cfg.Node.RaftLoop = loop
	cfg.Hardware.DiskDelay = 5 * time.Millisecond // a strategy may wait only on a slow disk
	c := clustertest.Start(t, cfg)
	ctx := testutil.ContextWithTimeout(t, 10*time.Minute)
	for range rounds {
		w := startWriters(ctx, t, c)
		_ = timer.Sleep(ctx, 200*time.Millisecond)
		nodes := c.Nodes()
		var killing sync.WaitGroup
		for _, n := range nodes {
			killing.Go(func() { assert.NoError(t, n.Kill()) })
		}
		killing.Wait()
		w.stopAndWait()
		for _, n := range nodes {
			_, err := c.Restart(ctx, n.ID)
			require.NoError(t, err)
		}
		_, err := c.Leader(ctx)
		require.NoError(t, err)
		w.verify(ctx, t)
	}
}

// A node that has lost its data directory is rejected, and a new node can take its place.
func TestNodeWithLostDataIsReplaced(t *testing.T) {
	testutil.SkipIfShort(t)
	cfg := cluster.Config{Topology: cluster.MultiProcess, ServerBin: serverBin, Node: durableConfig("batched", 64<<20)}
	c := clustertest.Start(t, cfg)
	ctx := testutil.Context(t)
	require.NoError(t, c.Node(3).Kill())
	require.NoError(t, os.RemoveAll(c.DataDir(3)))
	restarted, err := c.Restart(ctx, 3)
	if err == nil { // it became ready before its peers rejected it
		select {
		case <-restarted.Done():
		case <-ctx.Done():
			t.Fatal("node 3 is still running although it lost its data")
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

// The kernel's reaction to a killed process is enough for an election. The election timeout is
// longer than the test may take.
func TestKilledLeaderIsReplacedWithoutATimeout(t *testing.T) {
	cfg := cluster.Config{Topology: cluster.MultiProcess, ServerBin: serverBin}
	cfg.Node.ElectionTicks = 100_000
	cfg.Node.Tick = 20 * time.Millisecond
	c := clustertest.Start(t, cfg)
	ctx := testutil.Context(t)
	leader, err := c.Leader(ctx)
	require.NoError(t, err)
	require.NoError(t, leader.Kill())
	successor, err := c.Leader(ctx)
	require.NoError(t, err)
	assert.NotEqual(t, leader.ID, successor.ID)
}
