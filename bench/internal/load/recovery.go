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
func (e *execution) awaitsRecovery() bool { return e.cfg.RecoveryTimeout > 0 && !e.isSlice }

// complete records what is needed to find outages, for any operation whether it is counted or not.
func (e *execution) complete(client int, class Class, due, start, end time.Duration, err error) {
	if e.awaitsRecovery() {
		e.recovery.add(class, err == nil && end >= e.windowEnd())
	}
	if e.cfg.MaxCompletions > 0 && end >= e.windowStart() {
		e.recorder.shard(client).recordCompletion(Completion{
			End:       end - e.windowStart(),
			ServiceUs: uint32(min((end - start).Microseconds(), math.MaxUint32)),
			WaitUs:    uint32(min(max(0, start-due).Microseconds(), math.MaxUint32)),
			Class:     class,
			Failed:    err != nil,
		})
	}
}

// probe sends uncounted operations after the window until one of each class has been acknowledged.
// A target that fails operations immediately leaves nothing in flight, so without a probe its
// recovery would go unnoticed.
func (e *execution) probe(ctx context.Context, client int, sender Sender, work *workload) {
	e.waitForWindowEnd(ctx)
	for ctx.Err() == nil && e.recovery.pending() != 0 {
		class := work.next().class()
		if e.recovery.pending()&(1<<class) == 0 {
			work.finishInsert(false)
			continue
		}
		start := e.now()
		result, end := e.perform(ctx, client, sender, work, start)
		e.logRequest(client, &work.op, &result, start, end)
		e.complete(client, class, start, start, end, result.Err)
		if result.Err != nil && timer.Sleep(ctx, probeInterval) != nil {
			return
		}
	}
}
