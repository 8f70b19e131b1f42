package load

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"raftlab/internal/timer"
)

// probeInterval is the pause between two attempts to find out whether a target serves again.
const probeInterval = 10 * time.Millisecond

// Completion is the end of one operation. Its JSON keys are short, because a remote load generator
// sends millions of them.
type Completion struct {
	// End is the time of the response, or at which the operation was abandoned, as an offset from the
	// start of the window.
	End time.Duration `json:"e"`
	// ServiceUs is the time from sending the operation until End, in microseconds.
	ServiceUs uint32 `json:"s"`
	// WaitUs is the time from when the operation was due until it was sent, in microseconds.
	WaitUs uint32 `json:"w,omitempty"`
	// Class is the class of the operation.
	Class Class `json:"c,omitempty"`
	// Failed is true unless the operation was acknowledged.
	Failed bool `json:"f,omitempty"`
}

// Sent returns the time at which the operation was sent, as an offset from the start of the window.
func (c Completion) Sent() time.Duration { return c.End - time.Duration(c.ServiceUs)*time.Microsecond }

// Due returns the time from which the operation's response time counts, as an offset like End.
func (c Completion) Due() time.Duration { return c.Sent() - time.Duration(c.WaitUs)*time.Microsecond }

// recovery tracks which classes of operations a target has acknowledged since the end of the
// window. One class is no evidence for another: a store may serve gets long before it accepts puts.
// It is safe for concurrent use.
type recovery struct {
	// Both are sets of classes, with one bit for each.
	seen    atomic.Uint32
	resumed atomic.Uint32

	once sync.Once
	done chan struct{} // closed when all classes that were seen have resumed
}

func newRecovery() *recovery { return &recovery{done: make(chan struct{})} }

// add records an operation. hasResumed means that it was acknowledged after the window.
func (r *recovery) add(class Class, hasResumed bool) {
	r.seen.Or(1 << class)
	if !hasResumed {
		return
	}
	r.resumed.Or(1 << class)
	if r.pending() == 0 {
		r.once.Do(func() { close(r.done) })
	}
}

// pending returns the set of the classes that were seen but have not resumed.
func (r *recovery) pending() uint32 { return r.seen.Load() &^ r.resumed.Load() }

// awaitsRecovery reports whether the execution waits for a target that is down when the window
// ends.
func (e *execution) awaitsRecovery() bool { return e.plan.RecoveryTimeout > 0 && !e.isSlice }

// noteCompletion records what is needed to find outages, for any operation whether it is counted or not.
func (c *client) noteCompletion(o *operation) {
	e := c.e
	if e.awaitsRecovery() {
		e.recovery.add(o.op.class(), o.result.Err == nil && o.end >= e.windowEnd())
	}
	if e.plan.MaxCompletions > 0 && o.end >= e.windowStart() {
		c.shard.recordCompletion(Completion{
			End:       o.end - e.windowStart(),
			ServiceUs: uint32(min((o.end - o.start).Microseconds(), math.MaxUint32)),
			WaitUs:    uint32(min(max(0, o.start-o.due).Microseconds(), math.MaxUint32)),
			Class:     o.op.class(),
			Failed:    o.result.Err != nil,
		})
	}
}

// probe sends uncounted operations after the window until one of each class has been acknowledged.
// A target that fails operations immediately leaves nothing in flight, so without a probe its
// recovery would go unnoticed.
func (c *client) probe(ctx context.Context) {
	e := c.e
	e.waitForWindowEnd(ctx)
	for ctx.Err() == nil && e.recovery.pending() != 0 {
		op := c.work.next()
		if e.recovery.pending()&(1<<op.class()) == 0 {
			c.work.finishInsert(false)
			continue
		}
		now := e.now()
		o := operation{op: op, ready: now, due: now, start: now}
		c.perform(ctx, &o)
		o.bytes = c.work.bytesOf(&o.result)
		e.logRequest(c.number, &o)
		c.noteCompletion(&o)
		if o.result.Err != nil {
			_ = timer.Sleep(ctx, probeInterval) // the loop checks ctx
		}
	}
}
