package memlimit

import (
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"raftlab/internal/gcpolicy"
)

// Stats describes these counters.
var cycles, cyclesNearLimit atomic.Uint64

// tuner adjusts GOGC to the size of the live heap after each garbage collection, and publishes
// that size.
type tuner struct {
	limit     int64 // the runtime's memory limit in bytes
	fixedGOGC bool  // the user has set gogc or GOGC, so the tuner only measures

	mu      sync.Mutex
	stopped bool
}

// startTuner starts a tuner for the runtime's current memory limit.
func startTuner(fixedGOGC bool) *tuner {
	t := &tuner{limit: Current(), fixedGOGC: fixedGOGC}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.tune()
	return t
}

func (t *tuner) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	lastUsage.Store(nil)
}

// afterCollection counts a garbage collection and prepares the next one.
func (t *tuner) afterCollection() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped {
		return
	}
	cycles.Add(1)
	if heldBytes() > t.limit/2 {
		cyclesNearLimit.Add(1)
	}
	t.tune()
}

// tune sets the heap goal for the next collection, and arranges for afterCollection to follow it. The
// caller must hold t.mu.
func (t *tuner) tune() {
	live := liveHeapBytes()
	if !t.fixedGOGC {
		debug.SetGCPercent(gcPercent(live, readRuntimeMetric("/gc/scan/total:bytes"), t.limit))
	}
	lastUsage.Store(&usage{live: live, limit: t.limit})

	// The sentinel is unreachable, so its cleanup runs after the next collection. It has to be at
	// least 16 bytes, because the runtime batches smaller objects and may keep them alive longer.
	runtime.AddCleanup(new([64]byte), (*tuner).afterCollection, t)
}

// gcPercent returns GOGC for a heap that [gcpolicy.MaxGarbage] describes, under a memory limit in bytes.
//
// Only a collection reveals memory pressure. The next one is therefore due before the heap can grow
// from no pressure to the critical size, at which writes are rejected before anything is released.
func gcPercent(live, scanned, limit int64) int {
	live = max(live, 1<<20)
	garbage := gcpolicy.MaxGarbage(live, scanned)
	if live <= maxLiveBytes(limit) {
		garbage = min(garbage, int64(criticalLiveFraction*float64(limit))-live)
	}
	return int(100 * garbage / live)
}
