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
	"raftlab/kv/internal/kvtest"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

func TestConfigureRuntime(t *testing.T) {
	type state struct {
		gc    int
		limit int64
		procs int
	}
	read := func() (s state) {
		s.gc = debug.SetGCPercent(100)
		debug.SetGCPercent(s.gc)
		s.limit = debug.SetMemoryLimit(-1)
		s.procs = runtime.GOMAXPROCS(0)
		return s
	}
	// Start from the value that restore returns to, whatever go test -cpu has set.
	t.Setenv("GOMAXPROCS", "")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	before := read()
	c := DefaultConfig()
	c.MemoryLimit = 3 << 30
	c.GOMAXPROCS = before.procs + 1
	c.GOGC = 1234
	restore := c.ConfigureRuntime()
	set := read()
	assert.Equal(t, state{1234, 3 << 30, before.procs + 1}, set)
	restore()
	assert.Equal(t, before, read(), "after restore")

	// The default limit is below the machine's memory. GOMEMLIMIT overrides it.
	defer debug.SetMemoryLimit(before.limit)
	c.MemoryLimit = 0
	c.GOMAXPROCS = 0
	c.GOGC = 0
	for _, environment := range []int64{math.MaxInt64, 5 << 30} {
		debug.SetMemoryLimit(environment)
		restore = c.ConfigureRuntime()
		set := read()
		assert.Equal(t, before.procs, set.procs)
		if environment == math.MaxInt64 {
			assert.Less(t, set.limit, environment)
		} else {
			assert.Equal(t, environment, set.limit)
		}
		restore()
	}
}

// A node near its memory limit rejects writes that add data, until deletes free memory.
func TestFullMemoryRejectsWrites(t *testing.T) {
	testutil.SkipIfShort(t)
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
	n := 0
	err := error(nil)
	for ; err == nil && n < 1000; n++ {
		err = put(n)
	}
	kvtest.RequireStatus(t, err, codes.ResourceExhausted, notApplied, "memory is full")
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
