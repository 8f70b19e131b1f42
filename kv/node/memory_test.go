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
	"raftlab/kv/setting"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// fillMemory puts the process under memory pressure that no node can relieve, until the test ends or
// calls free.
//
// What earlier tests have left behind can be freed at any time. The ballast therefore exceeds 80% of the
// limit by itself, and the limit is so high that both together stay below the critical 90%.
func fillMemory(t *testing.T) (free func()) {
	t.Helper()
	runtime.GC()
	runtime.GC() // empties the buffer pools of earlier tests
	cfg := DefaultConfig()
	cfg.MemoryLimit = setting.Size(max(400<<20, 16*memlimit.ReadStats().Live))
	t.Cleanup(cfg.ConfigureRuntime())
	ballast := make([]byte, cfg.MemoryLimit*81/100)
	free = func() {
		runtime.KeepAlive(ballast)
		ballast = nil
	}
	t.Cleanup(runtime.GC) // or the next test would find the ballast in the size of the live heap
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
	var logged testutil.LogBuffer
	members := startStableCluster(t, 2, func(o *Options) { o.Logger = logged.Logger() })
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
			// Before that, the leader may already report that its follower is full.
			isFull := strings.HasPrefix(st.GetWriteRejection(), "memory is full")
			return isFull && st.GetLogFirstIndex() > st.GetLogLastIndex()
		})
	}
	assert.Contains(t, leader.fetchStatus(ctx, t).GetWriteRejection(), "delete keys or raise memory-limit")
	_, err = leader.kv.Put(ctx, &kvv1.PutRequest{Key: []byte("k")})
	kvtest.RequireStatus(t, err, codes.ResourceExhausted, notApplied, "memory is full")
	assert.EqualValues(t, 1, totalCounters(t, leader)["memory_limit_reached"])
	assert.Equal(t, 1, logged.Count(`msg="rejecting writes" node=1 reason="memory is full`))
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
	testutil.SkipIfShort(t)
	leader := startStableCluster(t, 1, func(o *Options) {
		o.Config.LogRetention = 256 << 10
		o.Config.SnapshotRate = 1 << 10
	})[0]
	ctx := testutil.Context(t)
	write16MiB := func() {
		value := make([]byte, 128<<10)
		for i := range byte(128) {
			_, err := leader.kv.Put(ctx, &kvv1.PutRequest{Key: []byte{i}, Value: value})
			require.NoError(t, err)
		}
	}
	write16MiB()
	_, err := leader.cluster.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: 2, Address: startNode(t, 2, nil).Addr()})
	require.NoError(t, err)
	testutil.Eventually(t, "the transfer to start", func() bool {
		return leader.transport.PeerStats()[0].SnapshotBytesSent.Load() > 0
	})

	cfg := DefaultConfig()
	cfg.MemoryLimit = 400 << 20
	t.Cleanup(cfg.ConfigureRuntime())
	write16MiB()

	var ballast [][]byte
	testutil.Eventually(t, "the leader to cancel the transfer and to say so", func() bool {
		runtime.GC()
		stats := memlimit.ReadStats()
		st := leader.fetchStatus(ctx, t)
		require.Empty(t, st.GetWriteRejection())
		canceled := strings.Contains(st.GetTransport()[0].GetProblem(), "ran short of memory")
		if !canceled && stats.Live <= stats.MaxLive {
			ballast = append(ballast, make([]byte, stats.MaxLive-stats.Live+2<<20))
		}
		return canceled && stats.Live <= stats.MaxLive-8<<20
	})
	putKeys(t, leader, 1)
	runtime.KeepAlive(ballast)
}

// Deleting keys frees nothing while a snapshot refers to them.
func TestRejectionNamesASnapshotThatHoldsMemory(t *testing.T) {
	m := startStableCluster(t, 1, withWAL(t.TempDir(), 1<<30))[0]
	putKeys(t, m, 1)
	require.NoError(t, m.SetDiskFaults(DiskFaults{Stall: true}))
	defer func() { assert.NoError(t, m.SetDiskFaults(DiskFaults{})) }()
	require.True(t, m.replica.SaveSnapshot())
	leftover := make([]byte, 32<<20) // stands for what a timer of an earlier test holds
	fillMemory(t)
	testutil.Eventually(t, "a full node that is saving", func() bool {
		return m.replica.HoldsSnapshot() && m.capacity.admit(0) != nil
	})
	runtime.KeepAlive(leftover)
	runtime.GC()
	runtime.GC()

	_, err := m.kv.Put(testutil.Context(t), &kvv1.PutRequest{Key: []byte("k")})
	kvtest.RequireStatus(t, err, codes.ResourceExhausted, notApplied, "retry when it is complete")
	assert.NotContains(t, err.Error(), "delete keys")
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
	m := startStableCluster(t, 1, nil)[0]
	ctx := testutil.Context(t)
	putKeys(t, m, 1)
	m.store.Unload()

	const want = "loads a snapshot"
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
}
