package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/testsupport/clustertest"
	"raftlab/internal/testutil"
	"raftlab/kv/node"
)

func TestLinkConfig(t *testing.T) {
	const ms = time.Millisecond
	cfg := cluster.Config{Nodes: 6, Hardware: cluster.Hardware{LinkDelay: 5 * ms}, PerNode: map[string]string{
		"link-delay@3":     "1ms",
		"link-delay@4+5":   "40ms",
		"link-bandwidth@5": "1MB/s",
		"link-bandwidth@6": "2MB/s",
	}}
	for pair, want := range map[[2]uint64]cluster.Faults{
		{1, 2}: {Delay: 5 * ms},
		{1, 3}: {Delay: ms},
		{1, 4}: {Delay: 40 * ms},
		{3, 4}: {Delay: 40 * ms},
		{4, 5}: {Delay: 5 * ms, Bandwidth: 1e6},
		{3, 6}: {Delay: ms, Bandwidth: 2e6},
		{5, 6}: {Delay: 40 * ms, Bandwidth: 1e6},
	} {
		assert.Equal(t, want, cfg.LinkConfig(pair[0], pair[1]).Faults(), pair)
		assert.Equal(t, want, cfg.LinkConfig(pair[1], pair[0]).Faults(), pair)
	}
	assert.Equal(t, cluster.Faults{Delay: 40 * ms, Bandwidth: 1e6}, cfg.WorstLink().Faults())
}

// linkDelays returns the delay in milliseconds from each node to each node, as the nodes report it.
func linkDelays(t *testing.T, c *cluster.Cluster) string {
	t.Helper()
	nodes := c.Nodes()
	var rows [][]uint64
	for _, n := range nodes {
		row := make([]uint64, len(nodes))
		testutil.Eventually(t, "the node knows its peers", func() bool {
			st, _ := c.Status(t.Context(), n) // a nil status has no peers
			for _, peer := range st.GetTransport() {
				row[peer.GetId()-1] = peer.GetCounters()["link_delay_nanos"] / 1e6
			}
			return len(st.GetTransport()) == len(nodes)-1
		})
		rows = append(rows, row)
	}
	return fmt.Sprint(rows)
}

func TestPerNodeSettingsOutlastEvents(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, cfg := range topologies() {
		t.Run(name, func(t *testing.T) {
			cfg.Node = node.Config{Storage: node.StorageWAL, Sync: "never", Linger: 2 * time.Millisecond}
			cfg.PerNode = map[string]string{"link-delay@2+3": "2ms", "max-message-size@3": "64KiB", "batching@1": "linger"}
			c := clustertest.Start(t, cfg)
			ctx := testutil.Context(t)
			leader, err := c.Leader(ctx)
			require.NoError(t, err)
			assert.EqualValues(t, cluster.FirstLeader, leader.ID)

			check := func(when string) {
				assert.Equal(t, "[[0 2 2] [2 0 0] [2 0 0]]", linkDelays(t, c), when)
				for id, want := range map[uint64]string{2: "4MiB", 3: "64KiB"} {
					st, err := c.Status(ctx, c.Node(id))
					require.NoError(t, err)
					assert.Equal(t, want, st.GetConfig()["max-message-size"], when)
				}
			}
			check("at first")

			require.NoError(t, c.ChangeLinksAround(ctx, c.Node(2), func(f *cluster.Faults) { f.Delay += time.Millisecond }))
			assert.Equal(t, "[[0 3 2] [3 0 1] [2 1 0]]", linkDelays(t, c))
			require.NoError(t, c.RestoreLinksAround(ctx, c.Node(2)))
			check("after a fault")

			slow := func(f *cluster.Faults) { f.Delay += time.Millisecond }
			require.NoError(t, c.ChangeLinksBetween(ctx, c.Node(1), c.Node(2), slow))
			assert.Equal(t, "[[0 3 2] [3 0 0] [2 0 0]]", linkDelays(t, c))
			require.NoError(t, c.ChangeLinksBetween(ctx, c.Node(2), c.Node(1), func(*cluster.Faults) {}))
			check("after a fault of one link")

			require.NoError(t, c.Node(3).Kill())
			_, err = c.Restart(ctx, 3)
			require.NoError(t, err)
			check("after a restart")

			_, err = c.AddLearner(ctx)
			require.NoError(t, err)
			assert.Equal(t, "[[0 2 2 0] [2 0 0 2] [2 0 0 2] [0 2 2 0]]", linkDelays(t, c))
		})
	}
}
