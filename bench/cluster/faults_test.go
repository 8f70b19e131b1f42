package cluster_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/clustertest"
	"raftlab/internal/testutil"
	"raftlab/kv/node"
	"raftlab/kv/setting"
	"raftlab/transport"
)

// quick makes nodes elect a leader within tenths of a second.
func quick(cfg cluster.Config) cluster.Config {
	cfg.Node = node.DefaultConfig()
	cfg.Node.Tick = 20 * time.Millisecond
	return cfg
}

// sameState waits until all nodes have applied the same index and compares their state.
func sameState(ctx context.Context, t *testing.T, c *cluster.Cluster) {
	t.Helper()
	admin, err := c.Client()
	require.NoError(t, err)
	defer func() {
		assert.NoError(t, admin.Close())
	}()
	for {
		indices, hashes, said := map[uint64]bool{}, map[string]bool{}, ""
		for _, n := range c.Nodes() {
			st, err := admin.Status(ctx, n.Addr, true)
			if err != nil {
				t.Fatalf("node %d: %v", n.ID, err)
			}
			indices[st.GetAppliedIndex()], hashes[string(st.GetStateHash())] = true, true
			said += fmt.Sprintf(" node %d: index %d, hash %x;", n.ID, st.GetAppliedIndex(), st.GetStateHash()[:4])
		}
		switch {
		case len(indices) == 1 && len(hashes) == 1:
			return
		case len(indices) == 1:
			t.Fatalf("the nodes differ:%s", said)
		case ctx.Err() != nil:
			t.Fatalf("the nodes do not catch up:%s", said)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// A network that delays and loses messages costs time but no acknowledged write, and all nodes end in
// the same state.
func TestLossyNetwork(t *testing.T) {
	testutil.SkipIfShort(t)
	faults := transport.Faults{
		Delay: 2 * time.Millisecond, Jitter: 2 * time.Millisecond, Drop: 0.1, Seed: 11,
	}
	all := map[string]cluster.Config{}
	for name, cfg := range topologies() {
		all[name] = quick(cfg)
	}
	unary := quick(cluster.Config{Topology: cluster.InProcess})
	unary.Node.PeerTransport, unary.Node.Tick = transport.PeerTransportUnary, 50*time.Millisecond
	all["unary"] = unary
	for _, topology := range []string{cluster.InProcess, cluster.Processes} {
		set := quick(cluster.Config{Topology: topology, ServerBin: serverBin})
		set.Node.LinkDelay, set.Node.LinkJitter, set.Node.LinkSeed = faults.Delay, faults.Jitter, faults.Seed
		set.Node.LinkDrop = setting.Probability(faults.Drop)
		all[topology+" from the start"] = set
	}
	for name, cfg := range all {
		t.Run(name, func(t *testing.T) {
			c := clustertest.Start(t, cfg)
			ctx := testutil.Context(t)
			faults := faults
			if cfg.Node.PeerTransport == transport.PeerTransportUnary {
				// Each message waits a round trip for the one before it. Longer delays would only
				// fill the queue.
				faults.Delay, faults.Jitter = 500*time.Microsecond, 500*time.Microsecond
			}
			if cfg.Node.Faults() != faults {
				for _, n := range c.Nodes() {
					require.NoError(t, c.SetFaults(ctx, n, nil, faults))
				}
			}
			w := startWriters(ctx, t, c)
			sawFaults(ctx, t, c, faults)
			// Without faults a minute is enough, even on a slow machine.
			ctx = testutil.Context(t)
			for _, n := range c.Nodes() {
				require.NoError(t, c.SetFaults(ctx, n, nil, transport.Faults{}))
			}
			w.check(ctx, t)
		})
	}
}

// sawFaults waits until every node has lost a message. Heartbeats suffice.
func sawFaults(ctx context.Context, t *testing.T, c *cluster.Cluster, want transport.Faults) {
	t.Helper()
	for _, n := range c.Nodes() {
		testutil.Eventually(t, fmt.Sprintf("lost message of node %d", n.ID), func() bool {
			st, err := c.Status(ctx, n)
			require.NoError(t, err)
			lost := uint64(0)
			for _, p := range st.GetTransport() {
				assert.EqualValues(t, want.Delay, p.GetCounters()["link_delay_nanos"])
				lost += p.GetCounters()["messages_lost_by_fault"]
			}
			return lost > 0
		})
	}
}

func TestFaultsRefused(t *testing.T) {
	for name, cfg := range topologies() {
		t.Run(name, func(t *testing.T) {
			c := clustertest.Start(t, cfg)
			n := c.Nodes()[0]
			for _, test := range []struct {
				peers []uint64
				f     transport.Faults
				want  string
			}{
				{nil, transport.Faults{Drop: 2}, "drop 2 is not a probability from 0 to 1"},
				{[]uint64{9}, transport.Faults{}, "node 9 is not a peer; the peers are [2 3]"},
			} {
				err := c.SetFaults(t.Context(), n, test.peers, test.f)
				require.ErrorContains(t, err, test.want, "%+v", test.f)
			}
		})
	}
	c := clustertest.Start(t, cluster.Config{})
	external := clustertest.Start(t, cluster.Config{Topology: cluster.External, Endpoints: c.Endpoints()})
	assert.ErrorIs(t, external.SetFaults(t.Context(), external.Nodes()[0], nil, transport.Faults{}), cluster.ErrUnsupported)
}
