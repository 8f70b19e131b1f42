package node

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"raftlab/internal/testutil"
	"raftlab/kv/internal/kvtest"
	"raftlab/kv/internal/memlimit"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// fillMemory puts the process under memory pressure that no node can relieve, until the test ends or
// calls free.
func fillMemory(t *testing.T) (free func()) {
	t.Helper()
	cfg := DefaultConfig()
	cfg.MemoryLimit = 400 << 20
	runtime.GC()
	t.Cleanup(cfg.ConfigureRuntime())
	ballast := make([]byte, 345<<20-memlimit.ReadStats().Live)
	free = func() {
		runtime.KeepAlive(ballast)
		ballast = nil
	}
	t.Cleanup(free)
	testutil.Eventually(t, "memory pressure", func() bool {
		runtime.GC()
		return memlimit.UnderPressure()
	})
	return free
}

func putKeys(t *testing.T, m *testNode, count int) {
	t.Helper()
	for i := range count {
		_, err := m.kv.Put(t.Context(), &kvv1.PutRequest{Key: fmt.Appendf(nil, "%03d", i), Value: []byte("v")})
		require.NoError(t, err)
	}
}

func TestMemoryPressure(t *testing.T) {
	members := startStableCluster(t, 2, nil)
	leader := members[0]
	ctx := testutil.Context(t)
	scan := func(token []byte) ([]byte, error) {
		resp, err := leader.kv.Scan(ctx, &kvv1.ScanRequest{Limit: 1, PageToken: token})
		return resp.GetNextPageToken(), err
	}
	putKeys(t, leader, 5)
	outdated, err := scan(nil)
	require.NoError(t, err)
	putKeys(t, leader, 5)
	current, err := scan(nil)
	require.NoError(t, err)
	require.Empty(t, leader.fetchStatus(ctx, t).GetWriteRejection())

	free := fillMemory(t)
	for _, m := range members {
		testutil.Eventually(t, "each node to release its log and then to report that it is full", func() bool {
			st := m.fetchStatus(ctx, t)
			return st.GetWriteRejection() != "" && st.GetLogFirstIndex() > st.GetLogLastIndex()
		})
	}
	assert.Contains(t, leader.fetchStatus(ctx, t).GetWriteRejection(), "delete keys or raise memory-limit")
	_, err = leader.kv.Put(ctx, &kvv1.PutRequest{Key: []byte("k")})
	kvtest.RequireStatus(t, err, codes.ResourceExhausted, notApplied, "memory is full")
	_, err = scan(outdated)
	kvtest.RequireStatus(t, err, codes.FailedPrecondition, notApplied, "ended the scan to free memory")
	_, err = scan(current)
	require.NoError(t, err, "a scan that holds no memory of its own, such as the backup of a full node")

	free()
	testutil.Eventually(t, "the leader to accept writes again, without any request but for its status", func() bool {
		return leader.fetchStatus(ctx, t).GetWriteRejection() == ""
	})
	putKeys(t, leader, 1)
}

// The values that a slow snapshot transfer keeps in memory never cause a write to be rejected.
func TestWritesComeBeforeASlowRecovery(t *testing.T) {
	leader := startStableCluster(t, 1, func(o *Options) {
		o.Config.LogRetention = 256 << 10
		o.Config.SnapshotRate = 1 << 10
	})[0]
	ctx := testutil.Context(t)
	write24MiB := func() {
		value := make([]byte, 512<<10)
		for i := range byte(48) {
			_, err := leader.kv.Put(ctx, &kvv1.PutRequest{Key: []byte{i}, Value: value})
			require.NoError(t, err)
		}
	}
	write24MiB()
	_, err := leader.cluster.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: 2, Address: startNode(t, 2, nil).Addr()})
	require.NoError(t, err)
	testutil.Eventually(t, "the transfer to start", func() bool {
		return leader.transport.PeerStats()[0].SnapshotBytesSent.Load() > 0
	})

	cfg := DefaultConfig()
	cfg.MemoryLimit = 400 << 20
	runtime.GC()
	runtime.GC() // empties the buffer pools
	t.Cleanup(cfg.ConfigureRuntime())
	stats := memlimit.ReadStats()
	ballast := make([]byte, stats.MaxLive-stats.Live-12<<20)
	defer runtime.KeepAlive(ballast)

	write24MiB()
	testutil.Eventually(t, "the leader to cancel the transfer and to say so", func() bool {
		runtime.GC()
		st := leader.fetchStatus(ctx, t)
		require.Empty(t, st.GetWriteRejection())
		return !memlimit.UnderPressure() && strings.Contains(st.GetTransport()[0].GetProblem(), "ran short of memory")
	})
	write24MiB()
}

// A node without room for two stores catches up by way of its disk.
func TestCatchUpUnderMemoryPressure(t *testing.T) {
	leader := startStableCluster(t, 1, nil)[0]
	ctx := testutil.Context(t)
	putKeys(t, leader, 50)
	fillMemory(t)
	testutil.Eventually(t, "the leader to release its log", func() bool {
		return leader.fetchStatus(ctx, t).GetLogFirstIndex() > 50
	})

	learner := startNode(t, 2, withWAL(t.TempDir(), 1<<30))
	_, err := leader.cluster.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: 2, Address: learner.Addr()})
	require.NoError(t, err)
	testutil.Eventually(t, "the learner to load the snapshot", func() bool { return learner.store.State().Keys == 50 })
	assert.Equal(t, leader.store.View().Hash(), learner.store.View().Hash())
}

// An unloaded store must never pass for an empty one.
func TestReadsFailWhileTheStoreIsUnloaded(t *testing.T) {
	for _, server := range []string{"inline", "grpc-go"} {
		t.Run(server, func(t *testing.T) {
			m := startStableCluster(t, 1, func(o *Options) { o.Config.GRPCServer = server })[0]
			ctx := testutil.Context(t)
			putKeys(t, m, 1)
			m.store.Unload()

			const want = "is loading a snapshot"
			const stale = kvv1.Consistency_CONSISTENCY_STALE
			_, err := m.kv.Get(ctx, &kvv1.GetRequest{Key: []byte("000"), Consistency: stale})
			kvtest.RequireStatus(t, err, codes.Unavailable, notApplied, want)
			_, err = m.kv.Scan(ctx, &kvv1.ScanRequest{Consistency: stale})
			kvtest.RequireStatus(t, err, codes.Unavailable, notApplied, want)
			_, err = m.cluster.Status(ctx, &clusterv1.StatusRequest{WithStateHash: true})
			kvtest.RequireStatus(t, err, codes.Unavailable, notApplied, want)

			stream, err := m.kv.Stream(ctx)
			require.NoError(t, err)
			result := kvtest.Exchange(t, stream, op(1, kvv1.OperationKind_OPERATION_KIND_GET, "000", ""))[0]
			assert.False(t, result.GetSucceeded())
			assert.Contains(t, result.GetError().GetMessage(), want)
		})
	}
}
