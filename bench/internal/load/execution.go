package load

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"raftlab/internal/timer"
)

// execution runs the clients of a pool through one window: that of Run, or one time slice. All
// its times are offsets from base.
type execution struct {
	*Pool

	base time.Time // when the execution started
	// window starts and ends at Never until setWindow has closed hasWindow.
	window    atomic.Pointer[window]
	hasWindow chan struct{}
	// cut is done once the window of Run has ended, which may be before its time, or the execution has stopped.
	cut       context.Context
	signalCut context.CancelFunc
	// origin is the time from which the histories count: the planned start of the pool's first window.
	origin time.Duration
	// isSlice is set if the window is one of several time slices. A slice counts the operations
	// that start in it.
	isSlice bool
	// atLeastOne makes each client send at least one counted operation, even after the window.
	atLeastOne bool
	// countsOnly keeps the operations of the window out of the measurement. They are counted in
	// acknowledged or failed, and otherwise treated as warm-up.
	countsOnly bool

	acknowledged  atomic.Uint64 // see countsOnly
	failed        atomic.Uint64 // see countsOnly
	stopped       atomic.Bool   // send no more operations: canceled, or the drain has timed out
	interruptedAt atomic.Int64  // when the window was ended early, or 0
	unfinished    atomic.Int64  // operations that were abandoned; used only by a closed loop
	// busyTime sums, over all clients, the time from the start of a client's first counted
	// operation to the end of its last.
	busyTime atomic.Int64
	edges    edges
	// classTimes covers the operations on which the lengths depend.
	classTimes       classTimes
	lastLateResponse atomic.Uint64 // when an operation was last acknowledged after the window, or 0
	stagger          stagger

	maxOverrun [numClasses]atomic.Uint64 // see Measurement.MaxOverrun
	probing    atomic.Bool               // one of the clients is running probe
	recovery   *recovery
	// dropsBacklog is set when an open loop has had its time to send the operations that were due in the window.
	dropsBacklog atomic.Bool
	delays       *delaySeries // nil in a closed loop
	clients      atomic.Int64 // the number of those that have been started
	// addClient starts another client for a lane, in the background.
	addClient func(*lane)

	// hooks is zero in a slice. The order of the fields above decides which of them share a cache line
	// with a counter that all clients write, so run BenchmarkGenerator after inserting one there.
	hooks Hooks
}

// newExecution returns an execution whose window is planned to start after the warm-up, but not yet set.
func (p *Pool) newExecution(warmup time.Duration) *execution {
	e := &execution{Pool: p, origin: warmup, hasWindow: make(chan struct{})}
	e.window.Store(&window{start: Never, end: Never})
	if p.plan.isOpenLoop() {
		e.delays = &delaySeries{}
	}
	return e
}

func (e *execution) windowStart() time.Duration { return e.window.Load().start }

func (e *execution) windowEnd() time.Duration { return e.window.Load().end }

func (e *execution) now() time.Duration { return time.Since(e.base) }

// drive runs all clients until their last operations have completed or the drain has timed out.
// It calls monitor while they run, and stops them if monitor fails.
func (e *execution) drive(ctx context.Context, monitor func() error) error {
	if e.plan.isOpenLoop() {
		// With the default scheduler slices, a client whose operation is due would wait for the
		// nodes that share its cores. A closed loop has no schedule to keep, so there short slices
		// would only preempt the nodes more often.
		defer timer.ShortenTimeSlices()()
	}
	opCtx, cancel := context.WithCancel(e.ctx)
	defer cancel()
	e.cut, e.signalCut = context.WithCancel(opCtx)
	stop := func() {
		e.stopped.Store(true)
		cancel()
	}
	defer context.AfterFunc(ctx, stop)()

	e.base = time.Now()
	if e.measurement.Start.IsZero() {
		e.measurement.Start = e.base.Add(e.origin)
		e.measurement.End = e.measurement.Start
	}
	e.origin = e.measurement.Start.Sub(e.base)
	e.recovery = newRecovery()

	var watchdog, clients sync.WaitGroup
	watchdog.Go(func() {
		if e.waitForDrainTimeout(opCtx) {
			stop()
		}
	})
	thinkCtx, stopThinking := context.WithCancel(opCtx)
	defer stopThinking()
	if e.plan.thinks() {
		watchdog.Go(func() {
			e.waitForWindowEnd(thinkCtx)
			stopThinking()
		})
	}
	e.addClient = func(l *lane) {
		client := int(e.clients.Add(1)) - 1
		clients.Go(func() {
			sender, err := e.target.Open(e.ctx, client)
			if err != nil {
				e.cancel(fmt.Errorf("open client %d: %w", client, err))
				stop()
				return
			}
			work := newWorkload(&e.plan.Config, client, e.workloads[0].sharedState)
			e.runClient(opCtx, thinkCtx, client, sender, work, l)
		})
	}
	e.clients.Store(int64(len(e.senders)))
	for client, l := range dealLanes(e.lanes, len(e.senders)) {
		if client >= len(e.senders) {
			e.addClient(l)
			continue
		}
		clients.Go(func() { e.runClient(opCtx, thinkCtx, client, e.senders[client], e.workloads[client], l) })
	}
	err := monitor()
	if err != nil {
		stop()
	}
	clients.Wait()
	cancel()
	watchdog.Wait()

	e.recordTotals(err == nil)
	return cmp.Or(ctx.Err(), context.Cause(e.ctx), err)
}

// recordTotals adds to the measurement what is known only once all clients have stopped. Unless the
// window is complete, its end may be too far off to count the operations that were due.
func (e *execution) recordTotals(isComplete bool) {
	e.measurement.Plan.Clients = int(e.clients.Load())
	for class := range numClasses {
		e.measurement.MaxOverrun[class] = time.Duration(e.maxOverrun[class].Load())
	}
	if !e.plan.isOpenLoop() {
		e.measurement.Unfinished += uint64(e.unfinished.Load())
		return
	}
	if !isComplete {
		return
	}
	for _, l := range e.lanes {
		l.skipUntil(e.windowStart())
		for opType, n := range l.skipUntil(e.windowEnd()) {
			e.unsent[opType].Add(n)
		}
	}
	wasServing := e.wasServing.Load() || !e.awaitsRecovery() && e.lastLateResponse.Load() > 0
	for class := range numClasses {
		e.measurement.Unfinished += e.abandoned[class].Load()
		if wasServing {
			e.measurement.Backlog += e.unsent[class].Swap(0)
		}
		e.measurement.Unfinished += e.unsent[class].Load()
	}
}

// waitForDrainTimeout blocks until it is time to abandon the operations that are still in flight
// after the window. It returns false if ctx is done first.
func (e *execution) waitForDrainTimeout(ctx context.Context) bool {
	if e.waitForWindowEnd(ctx); ctx.Err() != nil {
		return false
	}
	drainStart := e.windowEnd()
	if e.awaitsRecovery() {
		if e.sleepUntil(ctx, e.windowEnd()+e.plan.RecoveryTimeout, e.recovery.done) {
			return true
		}
		drainStart = e.now()
		e.wasServing.Store(ctx.Err() == nil)
	}
	if e.plan.isOpenLoop() {
		e.sleepUntil(ctx, drainStart+min(e.plan.BacklogTimeout, e.plan.DrainTimeout), nil)
		e.dropsBacklog.Store(true)
	}
	// The clients may have queued more than a thin link carries within the timeout. That is no
	// stall as long as the responses keep coming.
	timeout := e.plan.DrainTimeout
	if e.plan.Counting != nil && !e.plan.isOpenLoop() { // a single operation may take longer
		timeout = max(timeout, min(e.window.Load().length(), MaxLatency))
	}
	for e.sleepUntil(ctx, drainStart+timeout, nil) {
		last := time.Duration(e.lastLateResponse.Load())
		if last <= drainStart {
			return true
		}
		drainStart = last
	}
	return false
}

// sleepUntil reports whether the deadline was reached before ctx was done or interrupt was closed.
func (e *execution) sleepUntil(ctx context.Context, deadline time.Duration, interrupt <-chan struct{}) bool {
	expiry := time.NewTimer(deadline - e.now())
	defer expiry.Stop()
	select {
	case <-expiry.C:
		return true
	case <-interrupt:
	case <-ctx.Done():
	}
	return false
}
