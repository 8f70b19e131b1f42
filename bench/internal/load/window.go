package load

import (
	"context"
	"sync"
	"time"
)

// The lengths to which a closed loop extends its warm-up and its window; see "Slow operations" in the
// package comment.
const (
	warmupLatencies   = 3
	maxExtendedWarmup = 10 * time.Second
	// WindowLatencies is the length of an extended window, in mean latencies of the slowest class.
	WindowLatencies   = 10
	maxExtendedWindow = 20 * time.Second
	// extensionStep is the resolution of both lengths.
	extensionStep = 100 * time.Millisecond
)

// warmupFor returns the length of the warm-up for operations with the given mean latency.
func (c *Config) warmupFor(latency time.Duration) time.Duration {
	if !c.ExtendsWarmup {
		return c.Warmup
	}
	return extend(c.Warmup, min(warmupLatencies*latency, maxExtendedWarmup))
}

// WindowFor returns the length of the window for operations with the given mean latency. Unlike
// [Config.LengthsFor], it ignores Config.Sizing.
func (c *Config) WindowFor(latency time.Duration) time.Duration {
	if !c.ExtendsWindow {
		return c.Duration
	}
	return extend(c.Duration, min(WindowLatencies*latency, maxExtendedWindow))
}

// maxWarmup returns the longest that the warm-up can last.
func (c *Config) maxWarmup() time.Duration {
	warmup, _ := c.LengthsFor(Pace{Latency: maxSizedWarmup})
	return warmup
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
	for length := e.nextWarmupEnd(0, e.cfg.Warmup); ; {
		end := min(start+e.cfg.Interval, length)
		if !e.sleepUntil(ctx, end, nil) {
			return ctx.Err()
		}
		iv := e.endInterval(Interval{Length: end - start, Warmup: true})
		responses += iv.Operations + iv.Errors

		warmup, window := e.neededLengths(responses)
		if end == length && warmup > length {
			length = e.nextWarmupEnd(length, warmup)
		}
		iv.Offset = start - length
		if end < length {
			onInterval(iv)
			start = end
			continue
		}

		iv.Window = e.cfg.Duration
		if responses > 0 { // a longer window would only delay the news of a stall
			iv.Window = window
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

// nextWarmupEnd returns when to decide again whether a warm-up that has lasted for elapsed is over.
func (e *execution) nextWarmupEnd(elapsed, needed time.Duration) time.Duration {
	if e.cfg.Sizing != nil && e.cfg.ExtendsWarmup { // it may last milliseconds or minutes
		return min(needed, roundUp(max(elapsed+elapsed/4, minSizedLength)))
	}
	return min(needed, max(e.cfg.Warmup, elapsed+extensionStep))
}

// neededLengths returns the lengths that the pace of the warm-up so far calls for.
func (e *execution) neededLengths(responses uint64) (warmup, window time.Duration) {
	now := e.now()
	paused, staggeredAt := e.stagger.progress(now)
	active := now - paused/time.Duration(e.cfg.Clients)

	// This is Little's law, except that no operation can have taken longer than the load so far.
	clients := float64(e.cfg.Clients)
	latency := time.Duration(float64(active) * clients / max(clients, float64(responses)))
	pace := Pace{Latency: max(latency, e.warmupTimes.slowest(now))}
	if responses > 0 {
		pace.Throughput = float64(responses) / active.Seconds()
	}

	warmup, window = e.cfg.LengthsFor(pace)
	return min(extend(warmup, staggeredAt+pace.Latency), e.cfg.maxWarmup()), window
}

// classTimes measures the mean latency of each class during the warm-up of a closed loop. It is
// safe for concurrent use.
type classTimes struct {
	mu      sync.Mutex
	classes [numClasses]struct {
		inFlight, responses int64
		// elapsed is the sum of the times at which operations ended, less those at which they
		// started.
		elapsed time.Duration
	}
}

func (t *classTimes) begin(class Class, at time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.classes[class].inFlight++
	t.classes[class].elapsed -= at
}

func (t *classTimes) end(class Class, at time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.classes[class].inFlight--
	t.classes[class].responses++
	t.classes[class].elapsed += at
}

// slowest returns the mean latency of the slowest class by Little's law, which includes the time
// that the operations in flight have waited. A class that still awaits its first response may be
// slower than anything, so its latency is the time so far.
func (t *classTimes) slowest(now time.Duration) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	var slowest time.Duration
	for _, c := range t.classes {
		switch {
		case c.responses > 0:
			waited := c.elapsed + time.Duration(c.inFlight)*now
			slowest = max(slowest, waited/time.Duration(max(c.inFlight, c.responses)))
		case c.inFlight > 0:
			return now
		}
	}
	return slowest
}
