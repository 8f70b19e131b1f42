package node

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"raftlab/internal/process"
	"raftlab/kv/internal/replica"
)

const (
	// memoryShare is the default limit as a share of the memory of the container or
	// machine. The rest is for the system, and for memory that the Go runtime uses beyond
	// its limit.
	memoryShare = 0.9
	// dataShare is the share of live data above which writes are refused. Closer to the
	// limit, the garbage collector would run continuously.
	dataShare = 0.8
	// fullInterval is the longest time between garbage collections while writes are
	// refused, so that deletes take effect soon.
	fullInterval = 5 * time.Second
)

// defaultMemoryLimit returns the limit in bytes for a process without GOMEMLIMIT.
func defaultMemoryLimit() int64 {
	memory := memlimit.ApplyFallback(memlimit.FromCgroup, memlimit.FromSystem)
	limit, err := memlimit.ApplyRatio(memory, memoryShare)()
	if err != nil || limit > math.MaxInt64 {
		return math.MaxInt64
	}
	return int64(limit)
}

// memoryLimit returns the limit of the process in bytes.
func (c Config) memoryLimit() int64 {
	return cmp.Or(int64(c.MemoryLimit), debug.SetMemoryLimit(-1)) // -1 only returns the limit
}

// ConfigureRuntime applies memory-limit and gomaxprocs to the process and starts to tune the
// garbage collector. It leaves alone what the environment variables GOGC, GOMEMLIMIT and GOMAXPROCS
// have set, unless one of these settings overrides it. restore undoes the changes. ConfigureRuntime is not
// safe for concurrent use.
func (c *Config) ConfigureRuntime() (restore func()) {
	limit := debug.SetMemoryLimit(-1) // only returns the current one
	switch {
	case c.MemoryLimit > 0:
		debug.SetMemoryLimit(int64(c.MemoryLimit))
	case limit == math.MaxInt64 && os.Getenv("GOMEMLIMIT") == "": // which may be "off"
		debug.SetMemoryLimit(defaultMemoryLimit())
	}
	restoreProcs := func() {}
	if c.GOMAXPROCS > 0 {
		restoreProcs = process.SetGOMAXPROCS(c.GOMAXPROCS)
	}
	gc := gcPercentInEffect()
	tuner := startTuner()
	return func() {
		tuner.stop()
		debug.SetGCPercent(gc)
		debug.SetMemoryLimit(limit)
		restoreProcs()
	}
}

// gcPercentInEffect returns the runtime's GOGC, or -1 for "off".
func gcPercentInEffect() int {
	sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(sample)
	return int(int64(sample[0].Value.Uint64()))
}

// tuner adjusts the garbage collector to the live heap after each collection.
type tuner struct {
	most      int64       // live bytes above which writes are refused
	again     *time.Timer // runs the collector while writes are refused
	fixedGOGC bool        // the user has set GOGC, so the tuner only watches the limit

	mu      sync.Mutex
	stopped bool
}

// full is the reason for refusing writes. It is nil while there is enough memory, and in a
// process without a tuner.
var full atomic.Pointer[error]

func memoryFull() error {
	if err := full.Load(); err != nil {
		return *err
	}
	return nil
}

// startTuner starts a tuner for the runtime's current memory limit.
func startTuner() *tuner {
	limit := debug.SetMemoryLimit(-1) // -1 only returns the limit
	t := &tuner{most: int64(dataShare * float64(limit)), again: time.AfterFunc(math.MaxInt64, runtime.GC)}
	t.fixedGOGC = os.Getenv("GOGC") != ""
	t.adapt()
	return t
}

func (t *tuner) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	t.again.Stop()
	full.Store(nil)
}

// adapt sets the heap size for the next collection. It runs again after that collection.
func (t *tuner) adapt() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped {
		return
	}
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	live := int64(sample[0].Value.Uint64())
	if !t.fixedGOGC {
		debug.SetGCPercent(gcPercent(live))
	}
	if live > t.most {
		err := fmt.Errorf("memory is %w: %d MiB are in use, and writes stop at %d MiB, "+
			"%.0f %% of memory-limit: delete keys, or raise it",
			replica.ErrFull, live>>20, t.most>>20, 100*dataShare)
		full.Store(&err)
		t.again.Reset(fullInterval)
	} else {
		full.Store(nil)
	}
	// Nothing refers to the block, so the next collection frees it. The runtime may keep
	// blocks of less than 16 bytes for longer.
	runtime.AddCleanup(new([64]byte), (*tuner).adapt, t)
}

// gcPercent returns GOGC for a live heap of this many bytes. Garbage may take four times
// the live heap, which makes collections cheap for little data, but at most 256 MiB plus a
// quarter of the live heap.
func gcPercent(live int64) int {
	live = max(live, 1<<20)
	return int(100 * min(4*live, 256<<20+live/4) / live)
}
