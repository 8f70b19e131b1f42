package load

import (
	"context"
	"sync"
	"time"
)

// The lengths to which a closed loop extends its warm-up and its window; see "Slow operations" in the
// package comment.
const (
	warmupLatencies = 3
	// WindowLatencies is the length of an extended window, in mean latencies of the slowest class.
	WindowLatencies = 10
	// extensionStep is the resolution of both lengths.
	extensionStep = 100 * time.Millisecond
)

// LengthRange holds the lengths that a warm-up or a window may get in place of its planned one. If both ends are
// equal, as in the zero value, it keeps the planned length.
type LengthRange struct{ Min, Max time.Duration }

// IsFixed reports whether the range leaves no choice.
func (r LengthRange) IsFixed() bool { return r.Min == r.Max }

// Clamp returns the length in the range that is closest to d.
func (r LengthRange) Clamp(d time.Duration) time.Duration { return min(max(d, r.Min), r.Max) }

// Narrow returns the part of r that lies between two lengths, or else the end of r that is closest to them.
func (r LengthRange) Narrow(shortest, longest time.Duration) LengthRange {
	return LengthRange{Min: r.Clamp(shortest), Max: r.Clamp(max(shortest, longest))}
}

// WindowFor returns the length of the window for operations with the given mean latency. Plan.Counting
// must be nil.
func (p *Plan) WindowFor(latency time.Duration) time.Duration {
	return p.windowPhase().length(&tally{latency: latency})
}

// maxWarmup returns the longest that the warm-up can last.
func (p *Plan) maxWarmup() time.Duration {
	if p.WarmupRange.IsFixed() {
		return p.Warmup
	}
	return p.WarmupRange.Max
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

func (w *window) contains(at time.Duration) bool { return w.start <= at && at < w.end }

// share returns the fraction of the time from start to end that lies in the window.
func (w *window) share(start, end time.Duration) float64 {
	return float64(min(end, w.end)-max(start, w.start)) / float64(end-start)
}

// setWindow decides when the window is. It must be called exactly once.
func (e *execution) setWindow(start, length time.Duration) {
	e.window.Store(&window{start: start, end: start + length})
	close(e.hasWindow)
}

// beginWindow makes the window begin now.
func (e *execution) beginWindow(length time.Duration) {
	// A client takes this lock between the end of an operation and its accounting, so it cannot
	// count one of the window as warm-up. Only one that has ended at this very moment may already
	// have counted as that.
	e.classTimes.mu.Lock()
	defer e.classTimes.mu.Unlock()
	e.setWindow(e.now()+time.Nanosecond, length)
}

// warmUp reports the intervals of the warm-up as they pass, and returns when the window begins, with the
// length that it is expected to have. If a length is not fixed, it also sets the window.
func (e *execution) warmUp(ctx context.Context, onInterval func(Interval)) (time.Duration, error) {
	state := tooEarlyToTell
	var whileUnsettled []RareEvent // at the last check before the target had settled
	isDecided := false             // whether length is final
	length := e.nextWarmupEnd(0, e.plan.Warmup)
	for start := time.Duration(0); ; {
		end := min(start+e.plan.Interval, length)
		if !e.sleepUntil(ctx, end, nil) {
			return 0, ctx.Err()
		}
		iv := e.endInterval(Interval{Length: end - start, Warmup: true})

		// A target stays settled, or else its noise would choose the moment at which a long warm-up
		// ends.
		if end == length && state != settled {
			state = e.classTimes.settling(e.now(), e.plan.DrainTimeout)
		}
		t := e.tally()
		t.settling = state
		if state != settled {
			whileUnsettled = t.rareEvents
		}
		// The window covers whole cycles only if the warm-up ends on a rare event, however long settling took.
		for i, s := range whileUnsettled {
			t.rareEvents[i].InWarmup = max(s.InWarmup, s.Count+1)
		}
		warmup, window := e.neededLengths(&t)
		switch {
		case end < length, isDecided:
		case warmup > length:
			length = e.nextWarmupEnd(length, warmup)
		default:
			isDecided = true
			length += e.plan.ExtraWarmup
			e.measurement.Shortfall = e.plan.warmupPhase().shortfall(&t)
		}
		iv.Offset = start - length
		iv.Remaining = max(warmup, length) - end + window
		if end < length {
			onInterval(iv)
			start = end
			continue
		}

		iv.Window = window
		if e.plan.countsWindow() { // it is cut once it has its counts
			iv.Window = e.plan.DurationRange.Max
		}
		if !e.plan.hasFixedLengths() {
			e.beginWindow(iv.Window)
		}
		e.measurement.Plan.Duration = iv.Window
		e.measurement.Plan.Warmup = length
		onInterval(iv)
		return window, nil
	}
}

// nextWarmupEnd returns when to decide again whether a warm-up that has lasted for elapsed is over.
func (e *execution) nextWarmupEnd(elapsed, needed time.Duration) time.Duration {
	if r := e.plan.WarmupRange; e.plan.Counting != nil && !r.IsFixed() { // it may last milliseconds or minutes
		return r.Clamp(roundUp(min(needed, max(elapsed+elapsed/checksPerWindow, MinCountedLength))))
	}
	return min(needed, max(e.plan.Warmup, elapsed+extensionStep))
}

// neededLengths returns the lengths that the tally of the warm-up so far calls for.
func (e *execution) neededLengths(t *tally) (warmup, window time.Duration) {
	_, staggeredAt := e.stagger.progress(t.elapsed)
	warmup = min(extend(e.plan.warmupPhase().length(t), staggeredAt+t.latency), e.plan.maxWarmup())
	if t.operations == 0 { // a longer window would only delay the news of a stall
		return warmup, e.plan.Duration
	}
	window = e.plan.windowPhase().length(t)
	if e.plan.countsWindow() && window != e.plan.Duration {
		window = e.plan.DurationRange.Clamp(roundUp(window))
	}
	return warmup, window
}

// slowestLatency returns the mean latency of the slowest class of a closed loop that has had so many
// responses, or the time from one operation of a client to its next if that is longer.
func (e *execution) slowestLatency(responses uint64) time.Duration {
	now := e.now()
	paused, _ := e.stagger.progress(now)
	active := now - paused/time.Duration(e.plan.Clients)

	// This is Little's law, except that no operation can have taken longer than the load so far.
	clients := float64(e.plan.Clients)
	cycle := time.Duration(float64(active) * clients / max(clients, float64(responses)))
	return max(cycle, e.classTimes.slowest(now))
}

// classTimes counts the responses of each class and measures their mean latency. That includes errors, because
// a target that fails needs no more time. It is safe for concurrent use.
type classTimes struct {
	mu      sync.Mutex
	bytes   float64 // of the values of all classes
	classes [numClasses]struct {
		inFlight, responses int64
		// elapsed is the sum of the times at which operations ended, less those at which they
		// started.
		elapsed time.Duration
	}
	// series has large values in the class of the small ones. Their own latencies depend more on
	// chance than on the state of the target.
	series [numClasses]responseSeries
}

func (t *classTimes) begin(class Class, at time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.classes[class].inFlight++
	t.classes[class].elapsed -= at
}

func (t *classTimes) end(class Class, due, at time.Duration, bytes float64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.bytes += bytes
	t.classes[class].inFlight--
	t.classes[class].responses++
	t.classes[class].elapsed += at
	t.series[class.small()].add(at, at-due)
}

func (t *classTimes) totals() (responses uint64, bytes float64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.classes {
		responses += uint64(c.responses)
	}
	return responses, t.bytes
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
