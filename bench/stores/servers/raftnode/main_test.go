package main

import (
	"context"
	"net"
	"runtime/debug"
	"runtime/metrics"
	"runtime/pprof"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/kv/node"
)

// startServer runs serve without a library until the test ends, and waits until it listens.
func startServer(t *testing.T) {
	t.Helper()
	lis, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	addr := lis.Addr().String()
	require.NoError(t, lis.Close())

	ctx, cancel := context.WithCancel(t.Context())
	open := func(config) (store, error) { return nil, nil }
	c := config{dir: t.TempDir()}
	done := make(chan error, 1)
	go func() { done <- serve(ctx, open, c, addr) }()
	t.Cleanup(func() {
		cancel()
		assert.NoError(t, <-done)
	})
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		require.NoError(c, err)
		_, err = conn.Read(make([]byte, 1)) // the server sends its HTTP/2 settings first
		assert.NoError(c, err)
		assert.NoError(c, conn.Close())
	}, time.Minute, 10*time.Millisecond)
}

func gcPercent() uint64 {
	samples := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64()
}

func TestGarbageCollectorIsTunedAsInRaftkv(t *testing.T) {
	t.Setenv("GOGC", "")
	previous := debug.SetGCPercent(100)
	t.Cleanup(func() { debug.SetGCPercent(previous) })
	startServer(t)
	assert.Greater(t, gcPercent(), uint64(100), "a small heap is collected less often than by default")
}

func TestGOGCOverridesTuning(t *testing.T) {
	t.Setenv("GOGC", "77")
	previous := debug.SetGCPercent(77) // as the runtime does at startup
	t.Cleanup(func() { debug.SetGCPercent(previous) })
	startServer(t)
	assert.EqualValues(t, 77, gcPercent())
}

// The stream workers stand for all of raftkv's options, which come from one function.
func TestServerIsTunedAsInRaftkv(t *testing.T) {
	startServer(t)
	var stacks strings.Builder
	require.NoError(t, pprof.Lookup("goroutine").WriteTo(&stacks, 2))
	workers := strings.Count(stacks.String(), "created by google.golang.org/grpc.(*Server).initServerWorkers")
	assert.GreaterOrEqual(t, workers, node.DefaultConfig().StreamWorkers) // those of other tests may linger
}

// An entry is in the WAL once it has been stored, and reading it back does not need the WAL.
func TestHashicorpLogCacheWritesThrough(t *testing.T) {
	storage, err := openHashicorpStorage(config{dir: t.TempDir(), durable: true})
	require.NoError(t, err)
	disk := storage.Stable.(*wal.WAL)
	require.NoError(t, storage.Logs.StoreLog(&raft.Log{Index: 1, Term: 1, Data: []byte("entry")}))

	var durable, cached raft.Log
	require.NoError(t, disk.GetLog(1, &durable))
	assert.Equal(t, "entry", string(durable.Data))

	require.NoError(t, disk.Close())
	require.NoError(t, storage.Logs.GetLog(1, &cached))
	assert.Equal(t, "entry", string(cached.Data))
}
