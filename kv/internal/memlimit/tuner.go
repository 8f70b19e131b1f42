package memlimit

import (
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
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

// The headroom is the garbage that may accumulate between two collections, in addition to a quarter
// of the live heap.
const (
	minHeadroom = 32 << 20
	maxHeadroom = 256 << 20
	// headroomPerScannedByte keeps the collector's share of the CPU time small.
	headroomPerScannedByte = 16
)

// gcPercent returns GOGC for a live heap of the given size in bytes. scanned is the number of bytes
// that may hold pointers, which is what a collection takes time for. Large values hold none, so a
// heap that consists of them is cheap to collect often, and gets little headroom. A small heap never
// gets more garbage than four times its size.
//
// Only a collection reveals memory pressure. The next one is therefore due before the heap can grow
// from no pressure to the critical size, at which writes are rejected before anything is released.
func gcPercent(live, scanned, limit int64) int {
	live = max(live, 1<<20)
	headroom := min(minHeadroom+headroomPerScannedByte*scanned, maxHeadroom)
	garbage := min(4*live, headroom+live/4)
	if live <= maxLiveBytes(limit) {
		garbage = min(garbage, int64(criticalLiveFraction*float64(limit))-live)
	}
	return int(100 * garbage / live)
}
