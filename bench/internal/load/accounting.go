package load

import (
	"context"
	"sync/atomic"
	"time"
)

// account records an operation that has ended, and reports whether the client goes on. See
// "Accounting" in the package comment.
func (c *client) account(ctx context.Context, o *operation) bool {
	e := c.e
	e.logRequest(c.number, o)
	c.noteCompletion(o)
	isAcknowledged := o.result.Err == nil
	if !isAcknowledged && !c.acceptFailure(ctx, o) {
		return false
	}

	w := e.window.Load() // only once, because a cut may replace it
	if isAcknowledged && !e.isSlice {
		c.noteForProrating(w, o)
		if o.end >= w.end {
			atomicMax(&e.lastLateResponse, uint64(o.end))
		}
	}
	switch {
	case e.inWindow(w, o.due, o.end), c.needsFirstSample() && o.due >= w.start:
		c.countInWindow(o)
	case o.end < w.start || e.countsByDueTime():
		c.shard.recordWarmup(&o.result)
	default: // a closed loop had it in flight when the window ended
		atomicMax(&e.maxOverrun[o.op.class()], uint64(o.end-o.start))
	}
	if isAcknowledged && e.hooks.Completed != nil {
		e.hooks.Completed.Add(1)
	}
	return true
}

// acceptFailure reports whether a failed operation counts as an error of the target. If it does
// not, it is the client's last.
func (c *client) acceptFailure(ctx context.Context, o *operation) bool {
	e := c.e
	if !e.handleError(ctx, o.op.class(), o.due, o.result.Err) {
		return false
	}
	if !e.countsByDueTime() && o.end >= e.windowEnd() {
		// The sender retried the operation until after the window, so the window cannot count it.
		e.abandon(o.op.class(), o.due)
		return false
	}
	return true
}

// noteForProrating records what the throughput needs to know about an acknowledged operation.
func (c *client) noteForProrating(w *window, o *operation) {
	e := c.e
	switch isCounted, endsInWindow := e.inWindow(w, o.due, o.end), w.contains(o.end); {
	case endsInWindow && !isCounted:
		e.edges.addResponses(o.op.class(), 1, o.bytes)
	case isCounted && !endsInWindow:
		e.edges.addResponses(o.op.class(), -1, -o.bytes)
	}
	switch {
	case crosses(w.start, o.start, o.end), crosses(w.end, o.start, o.end):
		e.addCrossing(o)
	case o.start >= w.start && e.plan.mixesSizes():
		c.shard.innerBytes.Add(uint64(o.bytes))
	}
}

// addCrossing takes an acknowledged operation that crosses an edge of the window.
func (e *execution) addCrossing(o *operation) {
	c := crossing{class: o.op.class(), start: o.start, end: o.end, bytes: o.bytes}
	for i := range e.recorder.shards {
		c.overtaken += float64(e.recorder.shards[i].innerBytes.Load())
	}
	e.edges.add(c)
}

// countInWindow records an operation that belongs to the window.
func (c *client) countInWindow(o *operation) {
	if c.e.countsOnly {
		c.e.count(&o.result)
		c.shard.recordWarmup(&o.result)
	} else {
		c.shard.record(o.op, &o.result, o.bytes, &timing{
			response: o.end - o.due,
			service:  o.end - o.start,
			lag:      o.start - max(o.due, o.ready),
		})
	}
	if c.lane != nil {
		c.e.delays.add(o.op.class(), c.work.size, o.due-c.e.windowStart(), o.end-o.due)
	}
	if c.lastEnd == 0 {
		c.firstStart = o.start
	}
	c.lastEnd = o.end
}

// count counts an operation of the window that is kept out of the measurement.
func (e *execution) count(result *Result) {
	if result.Err != nil {
		e.failed.Add(1)
	} else {
		e.acknowledged.Add(1)
	}
}

// handleError classifies the error of an operation and reports whether the client may continue.
func (e *execution) handleError(ctx context.Context, class Class, due time.Duration, err error) bool {
	switch {
	case ctx.Err() != nil:
		// The execution canceled the operation, so the error is not the target's.
		e.abandon(class, due)
		return false
	case IsPermanent(err):
		e.stopped.Store(true)
		e.cancel(err)
		return false
	}
	e.recorder.noteError(err)
	return true
}

// abandon counts an operation that was sent but received no response.
func (e *execution) abandon(class Class, due time.Duration) {
	e.unfinished.Add(1)
	if at := time.Duration(e.interruptedAt.Load()); at > due { // the interrupt must not hide a stall
		atomicMax(&e.maxOverrun[class], uint64(at-due))
	}
	if !e.plan.isOpenLoop() || due >= e.windowStart() { // an open loop ignores operations that were due in the warm-up
		e.abandoned[class].Add(1)
	}
}

// countsByDueTime reports whether an operation belongs to the window by the time it was due, as
// opposed to the time it completed. See "Accounting" in the package comment.
func (e *execution) countsByDueTime() bool { return e.plan.isOpenLoop() || e.isSlice }

// inWindow reports whether an operation belongs to the window.
func (e *execution) inWindow(w *window, due, end time.Duration) bool {
	if e.countsByDueTime() {
		return w.contains(due)
	}
	return w.contains(end)
}

// atomicMax raises a to v if it is lower.
func atomicMax(a *atomic.Uint64, v uint64) {
	for {
		old := a.Load()
		if v <= old || a.CompareAndSwap(old, v) {
			return
		}
	}
}
