// Package memlimit keeps a process within its memory limit. It tunes the garbage collector, and it
// holds the policy for memory pressure: when the live heap is too large, a [Guard] first releases
// what the node can do without, and only then rejects writes.
//
//	restore := memlimit.Apply(limit, 0)
//	defer restore()
//	guard := memlimit.NewGuard(releaseScans, releaseLog) // call guard.Tick periodically
//	...
//	if err := guard.Check(); err != nil {
//		return err // reject the write
//	}
//
// The Go runtime's memory limit is global, so this package's state is shared by all nodes in a
// process.
package memlimit

import (
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"

	automemlimit "github.com/KimMachineGun/automemlimit/memlimit"
)

const (
	// defaultLimitFraction is the default limit as a fraction of the memory of the container or
	// machine. The rest is left for the operating system and for memory that the Go runtime uses
	// beyond its soft limit.
	defaultLimitFraction = 0.9
	// maxLiveFraction is the fraction of the limit above which the live heap counts as full. Any
	// closer to the limit, the garbage collector would run continuously.
	maxLiveFraction = 0.8
	// criticalLiveFraction is the fraction of the limit above which writes are rejected at once, because
	// there is no room for them while memory is being released.
	criticalLiveFraction = 0.9
)

// Apply sets the runtime's soft memory limit to limit bytes and starts tuning the garbage
// collector. If limit is 0, it keeps a limit that is already set, for example by GOMEMLIMIT, and
// otherwise derives one from the memory of the container or machine. A positive gogc fixes the
// garbage collection target percentage instead of tuning it. If gogc is 0, so does GOGC, if it is set.
//
// Calling restore undoes the changes. Apply is not safe for concurrent use.
func Apply(limit int64, gogc int) (restore func()) {
	previousLimit := Current()
	switch {
	case limit > 0:
		debug.SetMemoryLimit(limit)
	case previousLimit == math.MaxInt64 && os.Getenv("GOMEMLIMIT") == "": // GOMEMLIMIT may be "off"
		debug.SetMemoryLimit(defaultLimit())
	}

	previousGCPercent := currentGCPercent()
	if gogc > 0 {
		debug.SetGCPercent(gogc)
	}
	t := startTuner(gogc > 0 || os.Getenv("GOGC") != "")
	return func() {
		t.stop()
		debug.SetGCPercent(previousGCPercent)
		debug.SetMemoryLimit(previousLimit)
	}
}

// Current returns the runtime's memory limit in bytes, or math.MaxInt64 if there is none.
func Current() int64 {
	return debug.SetMemoryLimit(-1) // a negative argument leaves the limit unchanged
}

// defaultLimit returns the limit in bytes for a process without GOMEMLIMIT.
func defaultLimit() int64 {
	available := automemlimit.ApplyFallback(automemlimit.FromCgroup, automemlimit.FromSystem)
	limit, err := automemlimit.ApplyRatio(available, defaultLimitFraction)()
	if err != nil || limit > math.MaxInt64 {
		return math.MaxInt64
	}
	return int64(limit)
}

// Stats reports how close the process is to its memory limit.
type Stats struct {
	// Live is the size of the live heap in bytes, as of the last garbage collection.
	Live uint64 `gauge:"memory_live_bytes" usage:"size of the process's live heap after the last garbage collection"`
	// MaxLive is the value of Live above which the process is under memory pressure.
	MaxLive uint64 `gauge:"memory_max_live_bytes" usage:"live heap size above which the node releases memory and then rejects writes, derived from memory-limit"`
	// Cycles counts the garbage collections while [Apply] was in effect.
	Cycles uint64 `counter:"gc_cycles" usage:"garbage collections of the process"`
	// CyclesNearLimit counts those of them that the limit may have brought forward.
	CyclesNearLimit uint64 `counter:"gc_cycles_near_limit" usage:"garbage collections at which the process held more than half of memory-limit"`
}

// ReadStats returns the current statistics.
func ReadStats() Stats {
	return Stats{
		Live:            uint64(liveHeapBytes()),
		MaxLive:         uint64(maxLiveBytes(Current())),
		Cycles:          cycles.Load(),
		CyclesNearLimit: cyclesNearLimit.Load(),
	}
}

func liveHeapBytes() int64 { return readRuntimeMetric("/gc/heap/live:bytes") }

// heldBytes returns the memory that counts against the runtime's limit.
func heldBytes() int64 {
	return readRuntimeMetric("/memory/classes/total:bytes") - readRuntimeMetric("/memory/classes/heap/released:bytes")
}

func maxLiveBytes(limit int64) int64 { return int64(maxLiveFraction * float64(limit)) }

// currentGCPercent returns the runtime's GOGC, or -1 for "off".
func currentGCPercent() int { return int(readRuntimeMetric("/gc/gogc:percent")) }

func readRuntimeMetric(name string) int64 {
	samples := []metrics.Sample{{Name: name}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64())
}
