package memlimit

import (
	"fmt"
	"math"
	"runtime"
	"sync/atomic"
	"time"

	"raftlab/kv/internal/replica"
)

// retryInterval is the pause between two attempts to relieve the pressure while writes are rejected.
// Each attempt runs the garbage collector, which nothing else would do on an idle node.
const retryInterval = 2 * time.Second

// ErrFull is the error with which a [Guard] rejects writes. It wraps replica.ErrFull.
var ErrFull = fmt.Errorf("memory is %w", replica.ErrFull)

// usage is the live heap after a garbage collection, and the memory limit, both in bytes.
type usage struct{ live, limit int64 }

// lastUsage is nil unless Apply is in effect.
var lastUsage atomic.Pointer[usage]

// excess returns how many bytes have to be freed to end the pressure.
func (u *usage) excess() int64 {
	if u == nil {
		return 0
	}
	return max(0, u.live-maxLiveBytes(u.limit))
}

// UnderPressure reports whether the last garbage collection left more than 80% of the limit in use.
// It is cheap and safe for concurrent use, and returns false unless [Apply] is in effect.
func UnderPressure() bool { return lastUsage.Load().excess() > 0 }

// Available returns the bytes between the live heap and the limit. It is cheap and safe for
// concurrent use, and returns math.MaxInt64 unless [Apply] is in effect.
func Available() int64 {
	u := lastUsage.Load()
	if u == nil {
		return math.MaxInt64
	}
	return max(0, u.limit-u.live)
}

// collect runs the garbage collector and publishes the result without waiting for the tuner to do so.
func collect() {
	runtime.GC()
	if u := lastUsage.Load(); u != nil {
		lastUsage.CompareAndSwap(u, &usage{live: liveHeapBytes(), limit: u.limit})
	}
}

// A Release drops references to memory that a node can do without, and reports whether it had any.
// excess is the number of bytes that have to be freed to end the pressure.
type Release func(excess int64) bool

// A Guard responds to memory pressure on behalf of one node. It does no accounting of its own: the
// live heap shows whether a release has freed enough.
type Guard struct {
	releases  []Release
	exhausted atomic.Bool // the pressure has outlasted all releases
	retryAt   time.Time   // when to try them again
}

// NewGuard returns a guard that calls releases in the given order, until the pressure has ended.
func NewGuard(releases ...Release) *Guard { return &Guard{releases: releases} }

// Tick releases memory if the process is under pressure. It may block for several garbage
// collections, and must not be called concurrently with itself.
func (g *Guard) Tick() {
	if g.exhausted.Load() && UnderPressure() {
		if time.Now().Before(g.retryAt) {
			return
		}
		collect()
	}
	for _, release := range g.releases {
		excess := lastUsage.Load().excess()
		if excess == 0 {
			// Pressure that begins right now has not outlasted the releases, and is left to the next tick.
			g.exhausted.Store(false)
			return
		}
		if release(excess) {
			collect()
		}
	}
	g.exhausted.Store(UnderPressure())
	g.retryAt = time.Now().Add(retryInterval)
}

// Check returns an error that wraps [ErrFull] if the node must reject writes that add data. It is
// safe for concurrent use and cheap enough to call for every write.
func (g *Guard) Check() error {
	u := lastUsage.Load()
	if u.excess() == 0 {
		return nil
	}
	if isCritical := float64(u.live) > criticalLiveFraction*float64(u.limit); !isCritical && !g.exhausted.Load() {
		return nil
	}
	return fmt.Errorf("%w: %d MiB are in use, and writes are rejected above %d MiB (%.0f%% of memory-limit)",
		ErrFull, u.live>>20, maxLiveBytes(u.limit)>>20, 100*maxLiveFraction)
}
