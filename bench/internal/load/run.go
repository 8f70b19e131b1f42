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

	e := &execution{Pool: s, windowStart: cfg.Warmup, windowEnd: cfg.Warmup + cfg.Duration}
	var recordedUntil time.Duration
	err = e.drive(ctx, func() (err error) {
		recordedUntil, err = e.recordIntervals(s.ctx, onInterval)
		return err
	})
	if errors.Is(err, errInterrupted) {
		e.windowEnd = min(e.windowEnd, time.Duration(e.interruptedAt.Load()))
		s.recording.Interrupted = true
		s.recording.Unfinished = 0
		s.due = 0
	} else if err != nil {
		return nil, err
	}
	s.recording.End = s.recording.Start.Add(e.windowEnd - e.windowStart)

	// What remains is the last interval of a closed loop, or the drain of an open loop.
	last := Interval{Offset: recordedUntil - e.windowStart, Length: e.windowEnd - recordedUntil}
	if recordedUntil == e.windowEnd {
		last.Length = e.now() - recordedUntil
		last.Drain = true
	}
	if last = s.endInterval(last); !last.isEmptyDrain() {
		onInterval(last)
	}
	return s.Recording(), nil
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

// recordIntervals records the intervals of the warm-up and the window as they pass, and returns
// the end of the last one that it recorded. It leaves the last interval of a closed loop to the
// caller, because the clients may not have recorded their final operations yet.
func (e *execution) recordIntervals(ctx context.Context, onInterval func(Interval)) (time.Duration, error) {
	if e.windowStart == 0 {
		onInterval(Interval{Warmup: true})
	}
	var start time.Duration
	for start < e.windowEnd {
		end := min(start+e.cfg.Interval, e.windowEnd)
		interrupt := e.cfg.Interrupt
		if start < e.windowStart { // no interval spans the start of the window
			end = min(end, e.windowStart)
			interrupt = nil
		}
		if !e.sleepUntil(ctx, end, interrupt) {
			e.interruptedAt.Store(int64(e.now()))
			return start, cmp.Or(ctx.Err(), errInterrupted)
		}
		if end == e.windowEnd && e.pacer == nil {
			break
		}
		iv := Interval{Offset: start - e.windowStart, Length: end - start, Warmup: end <= e.windowStart}
		onInterval(e.endInterval(iv))
		start = end
	}
	return start, nil
}
