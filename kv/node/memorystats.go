package node

import (
	"runtime/debug"
	"runtime/metrics"
)

// MemoryStats tells how close the node's process is to rejecting writes for lack of memory.
type MemoryStats struct {
	Live    uint64 `gauge:"memory_live_bytes" usage:"live heap of the process at the last garbage collection"`
	MaxLive uint64 `gauge:"memory_max_live_bytes" usage:"live heap above which the node rejects writes; it follows from memory-limit"`
}

func memoryStats() MemoryStats {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	limit := debug.SetMemoryLimit(-1) // -1 only returns the limit
	return MemoryStats{Live: sample[0].Value.Uint64(), MaxLive: uint64(dataShare * float64(limit))}
}
