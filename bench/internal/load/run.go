package load

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// errInterrupted stops the clients when Hooks.Interrupt is closed.
var errInterrupted = errors.New("the window was interrupted")

// Hooks lets the caller of [Run] follow a load and end it early. Each field may be nil.
type Hooks struct {
	// OnInterval is called on the goroutine of Run after each interval, so a slow callback delays the
	// next interval. The window begins when the last warm-up interval ends. Without a warm-up, that
	// interval is empty.
	OnInterval func(Interval)
	// Completed counts the operations that were acknowledged. It may be read while the load runs.
	Completed *atomic.Int64
	// Requests receives single operations.
	Requests *RequestLog

	// Interrupt, if it is closed during the window, ends the window at once and without a drain. The
	// operations in flight then count neither as acknowledged nor as failed.
	Interrupt <-chan struct{}
	// EndWindow, if it is closed during the window, moves the end of the window to that moment. Unlike
	// after Interrupt, the measurement is like that of a load with a shorter Duration.
	EndWindow <-chan struct{}
}

// Run drives the target through warm-up, measurement window and drain, and returns the measurement.
//
// Run returns an error and no measurement if a client cannot connect or if ctx is done. Errors of
// individual operations are counted in the measurement, except that the first permanent error (see
// [IsPermanent]) stops the load immediately and is returned.
func Run(ctx context.Context, plan Plan, target Target, hooks Hooks) (*Measurement, error) {
	s, err := NewPool(ctx, plan, target)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	s.Requests = hooks.Requests
	onInterval := hooks.OnInterval
	if onInterval == nil {
		onInterval = func(Interval) {}
	}

	e := s.newExecution(plan.Warmup + plan.ExtraWarmup)
	e.hooks = hooks
	if plan.hasFixedLengths() {
		e.setWindow(plan.Warmup+plan.ExtraWarmup, plan.Duration)
	}
	var recordedUntil time.Duration
	err = e.drive(ctx, func() error {
		expected, err := e.warmUp(s.ctx, onInterval)
		if err != nil {
			return err
		}
		recordedUntil, err = e.recordIntervals(s.ctx, expected, onInterval)
		return err
	})
	w := *e.window.Load()
	switch {
	case errors.Is(err, errInterrupted):
		w.end = min(w.end, time.Duration(e.interruptedAt.Load()))
		s.measurement.Interrupted = true
		s.measurement.Unfinished = 0
	case err != nil:
		return nil, err
	}
	s.measurement.End = s.measurement.Start.Add(w.length())

	// What remains is the last interval of a closed loop, or the drain of an open loop.
	last := Interval{Offset: recordedUntil - w.start, Length: w.end - recordedUntil}
	if recordedUntil == w.end {
		last.Length = e.now() - recordedUntil
		last.Drain = true
	}
	if last = s.endInterval(last); !last.isEmptyDrain() {
		onInterval(last)
	}
	r := s.Measurement()
	if e.plan.isOpenLoop() {
		e.delays.judgeRate(r)
	}
	if !r.Interrupted && r.Operations > 0 {
		e.edges.prorate(r, &w)
	}
	r.ThroughputUnknown = e.edges.outlast(r, &w) || r.missesSizeMix()
	for i := range r.Histories {
		r.Histories[i].moveOrigin(w.start - e.origin)
	}
	return r, nil
}

// WarmUp runs a closed loop without recording it, until the target has acknowledged at least the given
// number of operations. It ends early after timeLimit, or if the target stops acknowledging them. Its
// errors are those of [Run].
func WarmUp(ctx context.Context, plan Plan, target Target, operations uint64, timeLimit time.Duration) error {
	const step = 50 * time.Millisecond
	pool, err := NewPool(ctx, plan, target)
	if err != nil {
		return err
	}
	defer pool.Close()

	var acknowledged uint64
	for start := time.Now(); acknowledged < operations && time.Since(start) < timeLimit; {
		iv, err := pool.RunSlice(ctx, step, 0)
		if err != nil || iv.Operations == 0 {
			return err
		}
		acknowledged += iv.Operations
	}
	return nil
}

// recordIntervals records the intervals of the window as they pass, and returns the end of the last
// one that it recorded. It leaves the last interval of a closed loop to the caller, because the
// clients may not have recorded their final operations yet.
func (e *execution) recordIntervals(
	ctx context.Context, expected time.Duration, onInterval func(Interval),
) (time.Duration, error) {
	begin := e.windowStart()
	e.measurement.Start = e.base.Add(begin)
	interval := e.plan.Interval
	if c := e.plan.Counting; c != nil && c.SetsInterval {
		interval = checkInterval(expected)
	}
	counter := e.newWindowCounter(expected)

	start := begin
	for start < e.windowEnd() {
		if err := e.passWindow(ctx, start+interval, counter); err != nil {
			return start, err
		}
		end := min(start+interval, e.windowEnd())
		if end == e.windowEnd() && !e.plan.isOpenLoop() {
			break
		}
		remaining := min(counter.expectedEnd, e.windowEnd()) - end
		onInterval(e.endInterval(Interval{Offset: start - begin, Length: end - start, Remaining: remaining}))
		start = end
	}
	e.signalCut() // an open loop may have claimed operations before it knew the window
	return start, nil
}

// passWindow waits for a time or for the end of the window, which it cuts short if it is asked to.
func (e *execution) passWindow(ctx context.Context, until time.Duration, counter *windowCounter) error {
	for {
		until = min(until, e.windowEnd())
		select {
		case <-time.After(min(until, counter.nextCheck) - e.now()):
		case <-e.hooks.EndWindow:
			e.cutWindow()
			return nil
		case <-e.hooks.Interrupt:
			e.measurement.Plan.Duration = counter.expectedEnd - e.windowStart()
			e.interruptedAt.Store(int64(e.now()))
			return cmp.Or(ctx.Err(), errInterrupted)
		case <-ctx.Done():
			return ctx.Err()
		}
		if until < counter.nextCheck {
			return nil
		}
		counter.check()
	}
}

// cutWindow ends the window now, unless it is over.
func (e *execution) cutWindow() {
	w := *e.window.Load()
	// An operation of this very moment may already have been counted.
	w.end = min(w.end, e.now()+time.Nanosecond)
	e.window.Store(&w)
	e.signalCut()
	e.measurement.Plan.Duration = w.length()
}
