package load

import (
	"cmp"
	"context"
	"errors"
	"time"
)

// errInterrupted stops the clients when Config.Interrupt is closed.
var errInterrupted = errors.New("the window was interrupted")

// Run drives the target through warm-up, measurement window and drain, and returns the recording.
//
// If onInterval is not nil, Run calls it on the caller's goroutine after each interval, so a slow
// callback delays the next interval. The window begins when the last warm-up interval ends. Without
// a warm-up, that interval is empty.
//
// Run returns an error and no recording if a client cannot connect or if ctx is done. Errors of
// individual operations are counted in the recording, except that the first permanent error (see
// [IsPermanent]) stops the load immediately and is returned.
func Run(ctx context.Context, cfg Config, target Target, onInterval func(Interval)) (*Recording, error) {
	s, err := NewPool(ctx, cfg, target)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	if onInterval == nil {
		onInterval = func(Interval) {}
	}

	e := s.newExecution(cfg.Warmup)
	if !cfg.isExtensible() {
		e.setWindow(cfg.Warmup, cfg.Duration)
	}
	var recordedUntil time.Duration
	err = e.drive(ctx, func() (err error) {
		if err := e.warmUp(s.ctx, onInterval); err != nil {
			return err
		}
		recordedUntil, err = e.recordIntervals(s.ctx, onInterval)
		return err
	})
	w := *e.window.Load()
	switch {
	case errors.Is(err, errInterrupted):
		w.end = min(w.end, time.Duration(e.interruptedAt.Load()))
		s.recording.Interrupted = true
		s.recording.Unfinished = 0
		s.due = 0
	case err != nil:
		return nil, err
	}
	s.recording.End = s.recording.Start.Add(w.length())

	// What remains is the last interval of a closed loop, or the drain of an open loop.
	last := Interval{Offset: recordedUntil - w.start, Length: w.end - recordedUntil}
	if recordedUntil == w.end {
		last.Length = e.now() - recordedUntil
		last.Drain = true
	}
	if last = s.endInterval(last); !last.isEmptyDrain() {
		onInterval(last)
	}
	r := s.Recording()
	if !r.Interrupted && (e.pacer == nil || r.Operations > 0) {
		e.edges.prorate(r, &w)
	}
	for i := range r.Histories {
		r.Histories[i].moveOrigin(w.start - e.origin)
	}
	return r, nil
}

// WarmUp runs a closed loop without recording it, until the target has acknowledged at least the given
// number of operations. It ends early after timeLimit, or if the target stops acknowledging them. Its
// errors are those of [Run].
func WarmUp(ctx context.Context, cfg Config, target Target, operations uint64, timeLimit time.Duration) error {
	const step = 50 * time.Millisecond
	pool, err := NewPool(ctx, cfg, target)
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
func (e *execution) recordIntervals(ctx context.Context, onInterval func(Interval)) (time.Duration, error) {
	w := e.window.Load()
	e.recording.Start = e.base.Add(w.start)
	start := w.start
	for start < w.end {
		end := min(start+e.cfg.intervalIn(w), w.end)
		select {
		case <-time.After(end - e.now()):
		case <-e.cfg.EndWindow:
			w = e.cutWindow()
			end = min(end, w.end)
		case <-e.cfg.Interrupt:
			e.interruptedAt.Store(int64(e.now()))
			return start, cmp.Or(ctx.Err(), errInterrupted)
		case <-ctx.Done():
			return start, ctx.Err()
		}
		if end == w.end && e.pacer == nil {
			break
		}
		onInterval(e.endInterval(Interval{Offset: start - w.start, Length: end - start}))
		start = end
	}
	return start, nil
}

// cutWindow ends the window now, unless it is over, and returns it.
func (e *execution) cutWindow() *window {
	w := *e.window.Load()
	// An operation of this very moment may already have been counted.
	w.end = min(w.end, e.now()+time.Nanosecond)
	e.window.Store(&w)
	e.signalCut()

	e.recording.Config.Duration = w.length()
	if e.pacer != nil {
		e.due = e.cfg.countDue(w.start, w.end)
	}
	return &w
}
