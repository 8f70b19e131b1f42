package node

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
)

// These tests check "Unresponsive nodes" in docs/operating.md.

// Nothing watches TCP's acknowledgments on a simulated network, so a partition looks like a frozen process.
func TestFrozenNodeHoldsACallFor15Seconds(t *testing.T) {
	for name, call := range map[string]operation{"put": putOp(1), "get": getOp(client.ReadLinearizable)} {
		for calls, unary := range map[string]bool{"unary": true, "batched": false} {
			t.Run(name+" "+calls, func(t *testing.T) {
				testutil.InVirtualTime(t, func(t *testing.T) {
					c := startVirtualCluster(t, 1)
					cl := c.newClient(t, 1, unary)
					require.NoError(t, call(t.Context(), cl, 0))
					c.SetLinks(simnet.Link{Partitioned: true}, simnet.Route{From: hostOf(1), To: "127.0.2.1"})
					defer c.Heal()
					start := time.Now()
					require.Error(t, call(t.Context(), cl, 0))
					assert.InDelta(t, 15, time.Since(start).Seconds(), 0.1)
				})
			})
		}
	}
}

// A loop that waits takes no ticks, so it never finds that it has lost its quorum.
func TestStalledAndIsolatedLeaderHoldsItsClients(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, loop := range []string{"async", "blocking", "serial"} {
		t.Run(loop, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := startVirtualCluster(t, 3, "storage", StorageWAL, "raft-loop", loop)
				cl := c.newClient(t, 1, true)
				c.members[0].disk.SetFaults(DiskFaults{Stall: true})
				for _, peer := range []string{hostOf(2), hostOf(3)} {
					c.SetLinks(simnet.Link{Partitioned: true},
						simnet.Route{From: hostOf(1), To: peer}, simnet.Route{From: peer, To: hostOf(1)})
				}
				defer c.Heal()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				ended := make(chan error, 2)
				for _, call := range []operation{putOp(1), getOp(client.ReadLinearizable)} {
					go func() { ended <- call(ctx, cl, 0) }()
					time.Sleep(10 * time.Millisecond)
				}

				time.Sleep(20 * time.Second) // longer than the client's keepalive takes
				if loop != "async" {
					require.Empty(t, ended)
					c.members[0].disk.SetFaults(DiskFaults{})
					time.Sleep(5 * time.Second)
				}
				assert.Len(t, ended, 2)
			})
		})
	}
}
