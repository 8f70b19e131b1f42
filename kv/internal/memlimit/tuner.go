package memlimit

import (
	"fmt"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"raftlab/kv/internal/replica"
)

// forcedGCInterval is the maximum time between garbage collections while the heap is full, so that
// deletes free memory promptly.
const forcedGCInterval = 5 * time.Second

// fullErr holds the error that Check returns, or nil.
var fullErr atomic.Pointer[error]

// Check returns an error that wraps replica.ErrFull if the live heap is too close to the limit to
// accept more data. It returns nil unless [Apply] is in effect. It is safe for concurrent use and
// cheap enough to call for every write.
func Check() error {
	if err := fullErr.Load(); err != nil {
		return *err
	}
	return nil
}

// tuner adjusts GOGC to the size of the live heap after each garbage collection, and updates
// fullErr.
type tuner struct {
	maxLive   int64       // live heap in bytes above which Check fails
	fixedGOGC bool        // the user has set GOGC, so the tuner only watches the limit
	forcedGC  *time.Timer // runs the collector while the heap is full

	mu      sync.Mutex
	stopped bool
}

// startTuner starts a tuner for the runtime's current memory limit.
func startTuner() *tuner {
	t := &tuner{
		maxLive:   maxLiveHeapBytes(),
		fixedGOGC: os.Getenv("GOGC") != "",
		forcedGC:  time.AfterFunc(math.MaxInt64, runtime.GC),
	}
	t.tune()
	return t
}

func (t *tuner) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	t.forcedGC.Stop()
	fullErr.Store(nil)
}

// tune sets the heap goal for the next collection and arranges to be called again after it.
func (t *tuner) tune() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped {
		return
	}

	live := liveHeapBytes()
	if !t.fixedGOGC {
		debug.SetGCPercent(gcPercent(live, readRuntimeMetric("/gc/scan/total:bytes")))
	}
	if live > t.maxLive {
		err := fmt.Errorf("memory is %w: %d MiB are in use, and writes are rejected above %d MiB "+
			"(%.0f%% of memory-limit): delete keys or raise memory-limit",
			replica.ErrFull, live>>20, t.maxLive>>20, 100*maxLiveFraction)
		fullErr.Store(&err)
		t.forcedGC.Reset(forcedGCInterval)
	} else {
		fullErr.Store(nil)
	}

	// The sentinel is unreachable, so its cleanup runs after the next collection. It has to be at
	// least 16 bytes, because the runtime batches smaller objects and may keep them alive longer.
	runtime.AddCleanup(new([64]byte), (*tuner).tune, t)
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
func gcPercent(live, scanned int64) int {
	live = max(live, 1<<20)
	headroom := min(minHeadroom+headroomPerScannedByte*scanned, maxHeadroom)
	garbage := min(4*live, headroom+live/4)
	return int(100 * garbage / live)
}
