package cluster_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/testsupport/clustertest"
	"raftlab/internal/testutil"
	"raftlab/internal/timer"
	"raftlab/kv/client"
	"raftlab/kv/node"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

// liveHeap returns the size in bytes of a node's live heap after a garbage collection.
func liveHeap(ctx context.Context, t *testing.T, c *cluster.Cluster, n *cluster.Node) uint64 {
	t.Helper()
	conn, err := grpc.NewClient(n.DebugAddr, c.Certificate().DialOption(0))
	require.NoError(t, err)
	defer func() { _ = conn.Close() }()
	u, err := labv1.NewLabClient(conn).Usage(ctx, &labv1.UsageRequest{CollectGarbage: true})
	require.NoError(t, err)
	return u.GetHeapLiveBytes()
}

// While one follower is paused, clients flood the cluster with 64 KiB writes. The other nodes keep
// serving within their memory limits, and the follower catches up afterward.
func TestPausedFollowerKeepsMemoryBounded(t *testing.T) {
	testutil.SkipIfShort(t)
	const value = 64 << 10
	const keys = 200
	cfg := clustertest.WithStableLeader(cluster.Config{Topology: cluster.MultiProcess, ServerBin: serverBin})
	n := &cfg.Node
	n.LogRetention = 4 << 20
	n.AdmissionBytes = 4 << 20
	n.AppendSize = 1 << 20
	n.InflightMessages = 4
	c := clustertest.Start(t, cfg)
	pause := testutil.SoakSize(t, 3*time.Second, time.Minute)
	ctx := testutil.ContextWithTimeout(t, pause+2*time.Minute)
	leader, err := c.Leader(ctx)
	require.NoError(t, err)
	follower := c.Node(leader.ID%3 + 1)
	// The store counts twice because the view of a snapshot may retain overwritten values. The limits
	// above allow 48 MiB, the snapshot 64. The Go runtime needs some memory too.
	const limit = 2*keys*value + 176<<20

	cl, err := client.New(client.Config{Endpoints: c.Endpoints(), RetryTimeout: -1, Conns: 4})
	require.NoError(t, err)
	t.Cleanup(func() { _ = cl.Close() })
	require.NoError(t, follower.Pause())
	resumed := false
	t.Cleanup(func() {
		if !resumed {
			_ = follower.Resume()
		}
	})
	load, stop := context.WithCancel(ctx)
	defer stop()
	var written, rejected atomic.Int64
	var clients sync.WaitGroup
	data := make([]byte, value)
	for w := range 128 {
		clients.Go(func() {
			for i := w; load.Err() == nil; i++ {
				switch _, err := cl.Put(load, fmt.Append(nil, i%keys), data); {
				case err == nil:
					written.Add(1)
				case status.Code(err) == codes.ResourceExhausted:
					assert.Equal(t, kvv1.Applied_APPLIED_NO, client.Applied(err), "a rejected put must not be applied: %v", err)
					rejected.Add(1)
				case load.Err() != nil: // the test is over
				default:
					t.Errorf("put while a follower is paused: %v", err)
					return
				}
			}
		})
	}
	peakHeap := uint64(0)
	for start := time.Now(); time.Since(start) < pause || written.Load() == 0 || rejected.Load() == 0; {
		if ctx.Err() != nil {
			t.Fatalf("%d puts succeeded and %d were rejected; want some of each", written.Load(), rejected.Load())
		}
		peakHeap = max(peakHeap, liveHeap(ctx, t, c, leader))
		_ = timer.Sleep(ctx, 200*time.Millisecond)
	}
	stop()
	clients.Wait()
	require.NoError(t, follower.Resume())
	resumed = true
	assert.LessOrEqual(t, peakHeap, uint64(limit), "peak heap of the leader")
	t.Logf("%v: %d puts of 64 KiB succeeded, %d were rejected; peak heap of the leader %d MiB, limit %d MiB",
		pause, written.Load(), rejected.Load(), peakHeap>>20, limit>>20)
	waitForSameState(ctx, t, c)
}

// Replicating large values does not cause an election, because heartbeats have their own lane and
// are not delayed.
func TestLargeValuesCauseNoElection(t *testing.T) {
	testutil.SkipIfShort(t)
	const value = 8 << 20
	for _, lanes := range []string{"split", "shared"} {
		t.Run("lanes="+lanes, func(t *testing.T) {
			bytes := testutil.SoakSize(t, 64<<20, 1<<30)
			cfg := node.DefaultConfig()
			cfg.Lanes = lanes
			if !testutil.IsSoak(t) { // a machine that stalls for a while must not fail the test
				cfg.Tick = 500 * time.Millisecond
			}
			c := clustertest.Start(t, cluster.Config{Topology: cluster.MultiProcess, ServerBin: serverBin, Node: cfg})
			ctx := testutil.ContextWithTimeout(t, 5*time.Minute)
			leader, err := c.Leader(ctx)
			require.NoError(t, err)
			before, err := c.Status(ctx, leader)
			require.NoError(t, err)
			cl := newClient(t, c)
			start := time.Now()
			var writers sync.WaitGroup
			for w := range 4 {
				writers.Go(func() {
					for i := range bytes / value / 4 {
						if _, err := cl.Put(ctx, fmt.Appendf(nil, "%d-%d", w, i%2), make([]byte, value)); err != nil {
							t.Error(err)
							return
						}
					}
				})
			}
			writers.Wait()
			took := time.Since(start)
			for _, n := range c.Nodes() {
				st, err := c.Status(ctx, n)
				require.NoError(t, err)
				if lanes == "split" && st.GetTerm() != before.GetTerm() {
					t.Errorf("node %d is in term %d, want %d: there was an election", n.ID, st.GetTerm(), before.GetTerm())
				}
			}
			t.Logf("%d MiB of %d MiB values in %v", bytes>>20, value>>20, took.Round(time.Millisecond))
			waitForSameState(ctx, t, c)
		})
	}
}

// If an entry exceeds a follower's size limit, the leader's status reports it. The follower catches
// up after a restart with a higher limit.
func TestFollowerRecoversFromOversizedEntry(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, chunking := range []string{"none", "raft"} {
		t.Run("chunking="+chunking, func(t *testing.T) {
			cfg := durableConfig("never", 64<<20)
			cfg.Chunking = chunking
			if chunking == "raft" {
				cfg.ChunkSize = 64 << 10
			}
			clusterConfig := cluster.Config{Topology: cluster.MultiProcess, ServerBin: serverBin, Node: cfg}
			c := clustertest.Start(t, clustertest.WithStableLeader(clusterConfig))
			ctx := testutil.Context(t)
			leader, err := c.Leader(ctx)
			require.NoError(t, err)
			cl := newClient(t, c)
			id := leader.ID%3 + 1
			require.NoError(t, c.Node(id).Kill())
			_, err = cl.Put(ctx, []byte("large"), make([]byte, 2<<20))
			require.NoError(t, err)
			small := clustertest.WithStableLeader(cluster.Config{Node: cfg}).Node
			small.MaxMessageSize = 1 << 20
			if chunking == "none" {
				small.ChunkSize = 0
			}
			_, err = c.RestartWith(ctx, id, small)
			require.NoError(t, err)
			testutil.Eventually(t, "the leader reports the stuck follower", func() bool {
				st, err := c.Status(ctx, leader)
				require.NoError(t, err)
				for _, p := range st.GetTransport() {
					if p.GetId() == id && strings.HasPrefix(p.GetProblem(), "message too large: ") {
						return true
					}
				}
				return false
			})
			require.NoError(t, c.Node(id).Kill())
			_, err = c.Restart(ctx, id)
			require.NoError(t, err)
			waitForSameState(ctx, t, c)
		})
	}
}
