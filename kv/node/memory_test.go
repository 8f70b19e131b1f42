package node

import (
	"math"
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/testutil"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// The garbage collector runs as rarely as the live heap allows, and is adjusted after each
// collection.
func TestGCPercentFollowsLiveHeap(t *testing.T) {
	for _, c := range []struct {
		live int64
		want int
	}{{0, 400}, {10 << 20, 400}, {256 << 20, 125}, {1 << 30, 50}, {64 << 30, 25}} {
		assert.Equal(t, c.want, gcPercent(c.live), c.live>>20)
	}
	t.Setenv("GOGC", "")
	cfg := DefaultConfig()
	defer cfg.ConfigureRuntime()()
	data := make([]byte, 128<<20) // never written, so it takes no memory
	testutil.Eventually(t, "a lower percentage", func() bool {
		runtime.GC()
		now := debug.SetGCPercent(400)
		debug.SetGCPercent(now)
		return now <= 225
	})
	runtime.KeepAlive(data)
}

// What the user has set in the environment stays in effect, and the memory limit is still watched.
func TestRuntimeEnvironmentIsHonored(t *testing.T) {
	for _, test := range []struct {
		gogc, gomemlimit string
		percent          int
		limit            int64
	}{
		{"77", "off", 77, math.MaxInt64},
		{"off", "64GiB", -1, 64 << 30},
		{"50", "1MiB", 50, 1 << 20},
	} {
		t.Run(test.gogc+" "+test.gomemlimit, func(t *testing.T) {
			t.Setenv("GOGC", test.gogc)
			t.Setenv("GOMEMLIMIT", test.gomemlimit)
			defer debug.SetGCPercent(debug.SetGCPercent(test.percent)) // as the runtime does at its start
			defer debug.SetMemoryLimit(debug.SetMemoryLimit(test.limit))
			runtime.GC()
			procs, cfg := runtime.GOMAXPROCS(0), DefaultConfig()
			restore := cfg.ConfigureRuntime()
			assert.Equal(t, test.percent, gcPercentInEffect())
			assert.Equal(t, test.limit, debug.SetMemoryLimit(-1))
			assert.Equal(t, procs, runtime.GOMAXPROCS(0))
			assert.Equal(t, test.limit == 1<<20, memoryFull() != nil)
			restore()
			assert.Equal(t, test.percent, gcPercentInEffect())
		})
	}
}

// A node near its memory limit refuses writes that add data. Deletes make room again.
func TestFullMemoryRejectsWrites(t *testing.T) {
	m := startCluster(t, 1, nil)[0]
	cfg := DefaultConfig()
	cfg.MemoryLimit = 256 << 20
	runtime.GC() // garbage of earlier tests
	defer cfg.ConfigureRuntime()()
	ctx := t.Context()
	key := func(i int) []byte { return []byte{byte(i >> 8), byte(i)} }
	put := func(i int) error {
		_, err := m.kv.Put(ctx, &kvv1.PutRequest{Key: key(i), Value: make([]byte, 1<<20)})
		return err
	}
	n, err := 0, error(nil)
	for ; err == nil && n < 1000; n++ {
		err = put(n)
	}
	requireStatus(t, err, codes.ResourceExhausted, notApplied, "memory is full")
	require.ErrorContains(t, err, "204 MiB")
	got, err := m.kv.Get(ctx, &kvv1.GetRequest{Key: key(0)})
	require.NoError(t, err, "a read while full")
	require.True(t, got.GetFound(), "a read while full")
	for i := range n {
		_, err := m.kv.Delete(ctx, &kvv1.DeleteRequest{Key: key(i)})
		require.NoError(t, err, "a delete while full")
	}
	testutil.Eventually(t, "writes after the deletes", func() bool {
		err := put(0)
		if err != nil && status.Code(err) != codes.ResourceExhausted {
			t.Fatal(err)
		}
		return err == nil
	})
}

// A node that ends while the memory is full leaves the next one of its process free to write.
func TestStopClearsFullState(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1 << 20)) // every program has more
	full := startTuner()
	assert.Error(t, memoryFull())
	full.stop()
	assert.NoError(t, memoryFull())
}
