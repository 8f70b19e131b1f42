package load

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// The lengths to which a closed loop extends its warm-up and its window; see "Slow operations" in the
// package comment.
const (
	warmupLatencies   = 3
	maxExtendedWarmup = 10 * time.Second
	// WindowLatencies is the length of an extended window, in mean latencies.
	WindowLatencies   = 10
	maxExtendedWindow = 20 * time.Second
	// extensionStep is the resolution of both lengths.
	extensionStep = 100 * time.Millisecond
)

// WarmupFor returns the length of the warm-up for operations with the given mean latency.
func (c *Config) WarmupFor(latency time.Duration) time.Duration {
	if !c.ExtendsWarmup {
		return c.Warmup
	}
	return extend(c.Warmup, min(warmupLatencies*latency, maxExtendedWarmup))
}

// WindowFor returns the length of the window for operations with the given mean latency.
func (c *Config) WindowFor(latency time.Duration) time.Duration {
	if !c.ExtendsWindow {
		return c.Duration
	}
	return extend(c.Duration, min(WindowLatencies*latency, maxExtendedWindow))
}

// extend returns the planned length if that suffices, and otherwise the needed one, rounded up.
func extend(planned, needed time.Duration) time.Duration {
	if needed <= planned {
		return planned
	}
	return (needed + extensionStep - 1).Truncate(extensionStep)
}

// window is the measured part of an execution.
type window struct{ start, end time.Duration }

func (w *window) length() time.Duration { return w.end - w.start }

// share returns the fraction of the time from start to end that lies in the window.
func (w *window) share(start, end time.Duration) float64 {
	return float64(min(end, w.end)-max(start, w.start)) / float64(end-start)
}

// setWindow decides when the window is. It must be called exactly once.
func (e *execution) setWindow(start, length time.Duration) {
	e.window.Store(&window{start: start, end: start + length})
	close(e.hasWindow)
}

// warmUp reports the intervals of the warm-up as they pass, and returns when the window begins. If the
// lengths depend on the latency, it also sets the window.
func (e *execution) warmUp(ctx context.Context, onInterval func(Interval)) error {
	var start time.Duration
	var responses uint64 // including errors, because a target that fails needs no more time
	for length := e.cfg.Warmup; ; {
		end := min(start+e.cfg.Interval, length)
		if !e.sleepUntil(ctx, end, nil) {
			return ctx.Err()
		}
		iv := e.endInterval(Interval{Length: end - start, Warmup: true})
		responses += iv.Operations + iv.Errors

		// This is Little's law, except that no operation can have taken longer than the load so far.
		clients := float64(e.cfg.Clients)
		latency := time.Duration(float64(e.now()) * clients / max(clients, float64(responses)))
		if needed := e.cfg.WarmupFor(latency); end == length && needed > length {
			length = min(needed, length+extensionStep)
		}
		iv.Offset = start - length
		if end < length {
			onInterval(iv)
			start = end
			continue
		}

		iv.Window = e.cfg.Duration
		if responses > 0 { // a longer window would only delay the news of a stall
			iv.Window = e.cfg.WindowFor(latency)
		}
		if e.cfg.isExtensible() {
			// An operation that has ended at this very moment may already have counted as warm-up.
			e.setWindow(e.now()+time.Nanosecond, iv.Window)
		}
		e.recording.Config.Warmup = length
		e.recording.Config.Duration = iv.Window
		onInterval(iv)
		return nil
	}
}

// edges prorates the operations that cross the start or the end of a window. It is safe for
// concurrent use.
type edges struct {
	// correction is in units of 1/edgeResolution operations, because a sum of floats would depend on
	// the order of the clients.
	correction atomic.Int64
	// isCold is set if the first operation of some client lasted into the window.
	isCold atomic.Bool

	first, last edge
}

// edge holds how long after the start or the end of a window the operations that crossed it completed.
type edge struct {
	mu       sync.Mutex
	overruns []time.Duration
}

func (e *edge) add(at, start, end time.Duration) {
	if start < at && at <= end {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.overruns = append(e.overruns, end-at)
	}
}

// workDone returns how many of these operations a target that works at a steady rate must have done by
// the edge, or they could not have completed so soon after it.
func (e *edge) workDone(opsPerSecond float64) float64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	slices.Sort(e.overruns)
	done := 0.0
	for i, overrun := range e.overruns {
		done = max(done, float64(i+1)-opsPerSecond*overrun.Seconds())
	}
	return done
}

// workLeft returns how many of these operations were still to be done at the edge, if the target then did
// them and count others within elapsed. All operations must have been added.
func (e *edge) workLeft(count uint64, elapsed time.Duration) float64 {
	left := 0.0
	for range settlingRounds {
		left = float64(len(e.overruns)) - e.workDone((float64(count)+left)/elapsed.Seconds())
	}
	return left
}

// settlingRounds is how often a rate and the work done at an edge are computed from each other.
const settlingRounds = 8

const edgeResolution = 1e9

// add takes any acknowledged operation of a closed loop.
func (e *edges) add(w *window, start, end time.Duration, isFirst bool) {
	switch {
	case end < w.start, start >= w.end:
		return
	case end >= w.end:
		e.correction.Add(int64(edgeResolution * w.share(start, end)))
	case start < w.start: // the window has counted all of it
		e.correction.Add(int64(edgeResolution*w.share(start, end)) - edgeResolution)
	}
	e.first.add(w.start, start, end)
	e.last.add(w.end, start, end)
	if isFirst {
		e.isCold.Store(true)
	}
}

// operations returns Recording.EdgeOperations for a window in which count operations completed.
func (e *edges) operations(w *window, count uint64) float64 {
	correction := float64(e.correction.Load()) / edgeResolution
	// An operation gets credit for waiting in a queue. That cancels out between the two edges, but not
	// if the queue was still filling at the first.
	if e.isCold.Load() {
		return min(0, correction)
	}
	// Nor does it if the batches have shrunk in between, so the credit must not exceed the work done. That
	// depends a little on the rate, which a few rounds settle.
	for range settlingRounds {
		rate := (float64(count) + correction) / w.length().Seconds()
		correction = min(correction, e.last.workDone(rate)-e.first.workDone(rate))
	}
	return correction
}
