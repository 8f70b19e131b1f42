package replica

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"raftlab/kv"
)

// BenchmarkPut measures Raft, batching, packing and the store without any RPCs. Three replicas in
// one process pass messages to each other directly.
func BenchmarkPut(b *testing.B) {
	// Batching needs concurrent clients, and packing needs batches.
	for _, c := range []struct {
		batching, packing string
		clients, ops      int
	}{
		{batching: BatchGreedy, packing: PackPacked, clients: 1, ops: 1},
		{batching: BatchNone, packing: PackPacked, clients: 64, ops: 1},
		{batching: BatchGreedy, packing: PackEntry, clients: 64, ops: 1},
		{batching: BatchGreedy, packing: PackPacked, clients: 64, ops: 1},
		{batching: BatchGreedy, packing: PackEntry, clients: 64, ops: 64},
		{batching: BatchGreedy, packing: PackPacked, clients: 64, ops: 64},
	} {
		name := fmt.Sprintf("batching=%s/packing=%s/clients=%d/ops-per-message=%d", c.batching, c.packing, c.clients, c.ops)
		b.Run(name, func(b *testing.B) {
			benchmarkPut(b, Batching{Strategy: c.batching}, c.packing, c.clients, c.ops)
		})
	}
}

func benchmarkPut(b *testing.B, batching Batching, packing string, clients, ops int) {
	batching.MaxCount = 4096
	batching.MaxBytes = 8 << 20
	_, all := startReplicas(b, 3, func(c *Config) {
		c.Batching = batching
		c.PackSize = 0
		if packing == PackPacked {
			c.PackSize = 1 << 20
		}
		c.Tick = 100 * time.Millisecond
		c.LogEntries = 10000
		c.LogSize = 64 << 20
	})
	formCluster(b, all)
	value := make([]byte, 256)
	var latencies []time.Duration
	var mu sync.Mutex
	b.ReportAllocs()
	b.ResetTimer()
	var wg sync.WaitGroup
	for client := range clients {
		wg.Go(func() {
			clientLatencies := make([]time.Duration, 0, b.N/clients/ops+1)
			w := make(chanWaiter, ops)
			writes := make([]Write, ops)
			keys := make([]byte, 16*ops)
			for i := client * ops; i < b.N; i += clients * ops {
				for j := range writes {
					key := keys[16*j : 16*j+16]
					binary.BigEndian.PutUint64(key, uint64((i+j)%100000))
					writes[j] = Write{Command: kv.Command{Kind: kv.KindPut, Key: key, Value: value}, Waiter: w, Tag: j}
				}
				start := time.Now()
				if err := all[0].Submit(writes); err != nil {
					b.Error(err)
					return
				}
				for range writes {
					if res := <-w; res.err != nil {
						b.Error(res.err)
						return
					}
				}
				clientLatencies = append(clientLatencies, time.Since(start))
			}
			mu.Lock()
			latencies = append(latencies, clientLatencies...)
			mu.Unlock()
		})
	}
	wg.Wait()
	b.StopTimer()
	reportLatencies(b, latencies)
}

func reportLatencies(b *testing.B, latencies []time.Duration) {
	b.Helper()
	if len(latencies) == 0 {
		return
	}
	slices.Sort(latencies)
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "ops/s")
	b.ReportMetric(float64(latencies[len(latencies)/2]), "p50-latency-ns")
	b.ReportMetric(float64(latencies[len(latencies)*99/100]), "p99-latency-ns")
}
