package cluster_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/testsupport/clustertest"
	"raftlab/internal/testutil"
	"raftlab/kv/node"
)

// Nodes 2 and 3 restart without node 1, so a put needs both of them and the links between them.
func TestFaultsOutlastARestart(t *testing.T) {
	testutil.SkipIfShort(t)
	type change func(ctx context.Context, c *cluster.Cluster) error
	partition := cluster.Faults{Partition: true}
	cutOff := func(ctx context.Context, c *cluster.Cluster) error {
		return c.SetFaultsAround(ctx, c.Node(3), partition)
	}
	restore := func(ctx context.Context, c *cluster.Cluster) error { return c.RestoreLinksAround(ctx, c.Node(3)) }
	setDisk := func(faults node.DiskFaults) change {
		return func(ctx context.Context, c *cluster.Cluster) error { return c.SetDiskFaults(ctx, c.Node(3), faults) }
	}
	faults := map[string]struct{ inject, end change }{
		"around a node": {inject: cutOff, end: restore},
		"one direction": {end: restore, inject: func(ctx context.Context, c *cluster.Cluster) error {
			return c.SetFaults(ctx, c.Node(3), []uint64{2}, cluster.Faults{Drop: 1})
		}},
		"one link": {end: restore, inject: func(ctx context.Context, c *cluster.Cluster) error {
			return c.ChangeLinksBetween(ctx, c.Node(2), c.Node(3), func(f *cluster.Faults) { f.Partition = true })
		}},
		"disk": {inject: setDisk(node.DiskFaults{Stall: true}), end: setDisk(node.DiskFaults{})},
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := startSimulated(t, cluster.Config{Nodes: 3}, "storage=wal")
				ctx := t.Context()
				client := newClient(t, c)
				put := func() error {
					time.Sleep(10 * time.Second)
					_, err := client.Put(testutil.ContextWithTimeout(t, 10*time.Second), []byte("key"), nil)
					return err
				}
				restartAfter := func(whileDown change) {
					for _, n := range c.Nodes() {
						require.NoError(t, n.Kill())
					}
					require.NoError(t, whileDown(ctx, c))
					for _, id := range []uint64{2, 3} {
						_, err := c.Restart(ctx, id)
						require.NoError(t, err)
					}
				}

				require.NoError(t, fault.inject(ctx, c))
				restartAfter(func(context.Context, *cluster.Cluster) error { return nil })
				require.Error(t, put(), "the fault was injected before the restart")
				restartAfter(fault.end)
				require.NoError(t, put(), "the fault has ended while the nodes were down")
				restartAfter(fault.inject)
				require.Error(t, put(), "the fault was injected while the nodes were down")
				require.NoError(t, fault.end(ctx, c))
				require.NoError(t, put(), "the fault has ended after the restart")
			})
		})
	}
}

func TestChildProcessGetsItsFaultsAgain(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	c := clustertest.Start(t, cluster.Config{
		Topology: cluster.MultiProcess, ServerBin: serverBin, Nodes: 2, Node: durableConfig("batched", 64<<20),
	})
	ctx := testutil.Context(t)
	require.NoError(t, c.SetFaults(ctx, c.Node(2), nil, cluster.Faults{Delay: 3 * time.Millisecond}))
	require.NoError(t, c.Node(2).Kill())
	assert.ErrorContains(t, c.SetFaults(ctx, c.Node(2), nil, cluster.Faults{Drop: 2}), "not a probability")
	restarted, err := c.Restart(ctx, 2)
	require.NoError(t, err)
	testutil.Eventually(t, "the link has its delay", func() bool {
		st, err := c.Status(ctx, restarted)
		require.NoError(t, err)
		peers := st.GetTransport()
		return len(peers) == 1 && time.Duration(peers[0].GetCounters()["link_delay_nanos"]) == 3*time.Millisecond
	})
}
