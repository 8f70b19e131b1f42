package load

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"raftlab/internal/printable"
	"raftlab/internal/timer"
)

const (
	// minBackoff and maxBackoff bound the exponential backoff after a failed operation.
	minBackoff = time.Millisecond
	maxBackoff = 100 * time.Millisecond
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

	acknowledged   atomic.Uint64 // see countsOnly
	failed         atomic.Uint64 // see countsOnly
	stopped        atomic.Bool   // send no more operations: canceled, or the drain has timed out
	interruptedAt  atomic.Int64  // when the window was ended early, or 0
	unfinished     atomic.Int64  // operations that were abandoned; used only by a closed loop
	lastCompletion atomic.Uint64 // when the last counted operation completed
	// busyTime sums, over all clients, the time from the start of a client's first counted
	// operation to the end of its last.
	busyTime atomic.Int64
	edges    edges
	// classTimes covers the operations on which the lengths depend.
	classTimes  classTimes
	lastOverrun atomic.Uint64 // when the last operation in maxOverrun completed
	growth      growth
	stagger     stagger

	maxOverrun [numClasses]atomic.Uint64 // see Measurement.MaxOverrun
	probing    atomic.Bool               // one of the clients is running probe
	recovery   *recovery
}

// newExecution returns an execution whose window is planned to start after the warm-up, but not yet set.
func (p *Pool) newExecution(warmup time.Duration) *execution {
	e := &execution{Pool: p, origin: warmup, hasWindow: make(chan struct{})}
	e.window.Store(&window{start: Never, end: Never})
	return e
}

func (e *execution) windowStart() time.Duration { return e.window.Load().start }

func (e *execution) windowEnd() time.Duration { return e.window.Load().end }

func (e *execution) now() time.Duration { return time.Since(e.base) }

// drive runs all clients until their last operations have completed or the drain has timed out.
// It calls monitor while they run, and stops them if monitor fails.
func (e *execution) drive(ctx context.Context, monitor func() error) error {
	if e.pacer != nil {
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
	if e.cfg.thinks() {
		watchdog.Go(func() {
			e.waitForWindowEnd(thinkCtx)
			stopThinking()
		})
	}
	run := func(client int, sender Sender, work *workload) {
		var think *thinker
		if e.cfg.thinks() {
			think = newThinker(thinkCtx, &e.cfg, client)
			defer think.clock.Close()
		}
		e.runClient(opCtx, client, sender, work, think)
		if e.awaitsRecovery() && e.probing.CompareAndSwap(false, true) {
			e.probe(opCtx, client, sender, work)
		}
	}
	e.growth.init(&e.cfg, func(client int) {
		clients.Go(func() {
			sender, err := e.target.Open(e.ctx, client)
			if err != nil {
				e.cancel(fmt.Errorf("open client %d: %w", client, err))
				stop()
				return
			}
			run(client, sender, newWorkload(&e.cfg, client, e.workloads[0].sharedState))
		})
	})
	for client, sender := range e.senders {
		clients.Go(func() { run(client, sender, e.workloads[client]) })
	}
	err := monitor()
	if err != nil {
		stop()
	}
	clients.Wait()
	cancel()
	watchdog.Wait()

	e.measurement.Config.Clients = int(e.growth.clients.Load())
	for class := range numClasses {
		e.measurement.MaxOverrun[class] = time.Duration(e.maxOverrun[class].Load())
	}
	if e.pacer != nil {
		if err == nil {
			e.due = e.cfg.countDue(e.windowStart(), e.windowEnd())
		}
		e.measurement.DrainTime += max(0, time.Duration(e.lastCompletion.Load())-e.windowEnd())
	} else {
		e.measurement.Unfinished += uint64(e.unfinished.Load())
	}
	return cmp.Or(ctx.Err(), context.Cause(e.ctx), err)
}

// waitForDrainTimeout blocks until it is time to abandon the operations that are still in flight
// after the window. It returns false if ctx is done first.
func (e *execution) waitForDrainTimeout(ctx context.Context) bool {
	if e.waitForWindowEnd(ctx); ctx.Err() != nil {
		return false
	}
	drainStart := e.windowEnd()
	if e.awaitsRecovery() {
		if e.sleepUntil(ctx, e.windowEnd()+e.cfg.RecoveryTimeout, e.recovery.done) {
			return true
		}
		drainStart = e.now()
		e.recovered.Store(ctx.Err() == nil)
	}
	if e.pacer != nil && !e.cfg.DropsBacklog {
		backlogDeadline := drainStart + min(e.backlogTimeout(), e.cfg.DrainTimeout)
		if e.sleepUntil(ctx, backlogDeadline, nil) && e.pacer.isBehind(e.windowEnd()) {
			return true
		}
	}
	// A closed loop may have queued more than a thin link carries within the timeout. That is no
	// stall as long as the responses keep coming.
	timeout := e.cfg.DrainTimeout
	if e.cfg.Counting != nil && e.pacer == nil { // a single operation may take longer
		timeout = max(timeout, min(e.window.Load().length(), MaxLatency))
	}
	for e.sleepUntil(ctx, drainStart+timeout, nil) {
		last := time.Duration(e.lastOverrun.Load())
		if last <= drainStart {
			return true
		}
		drainStart = last
	}
	return false
}

// backlogTimeout returns the Config.BacklogTimeout that applies to the window.
func (e *execution) backlogTimeout() time.Duration {
	if c := e.cfg.Counting; c != nil && c.BacklogTimeout != nil {
		return c.BacklogTimeout(e.window.Load().length())
	}
	return e.cfg.BacklogTimeout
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

// perform carries out the current operation of a workload, and returns the result and the completion
// time. The result of a read-modify-write is that of its get, with the log index of its put and the
// error of either half.
func (e *execution) perform(
	ctx context.Context, client int, sender Sender, work *workload, start time.Duration,
) (result Result, end time.Duration) {
	if !work.op.followsGet {
		result, end = e.send(ctx, client, sender, work.keyIndex, &work.op, start)
		work.finishInsert(result.Err == nil)
		return result, end
	}

	if result, end = e.send(ctx, client, sender, work.keyIndex, &work.get, start); result.Err != nil {
		return result, end
	}
	// The put invalidates the content of result.Value, but the recorder needs only its length.
	put, end := e.send(ctx, client, sender, work.keyIndex, &work.op, end)
	result.LogIndex, result.Err = put.LogIndex, put.Err
	return result, end
}

// send sends one request and records what the consistency checks need to know about it. It
// returns the result and the completion time.
func (e *execution) send(
	ctx context.Context, client int, sender Sender, key int, op *Op, start time.Duration,
) (Result, time.Duration) {
	var access *Access
	if op.Kind != Scan { // a scan does not say which values it has read
		access = e.recorder.sampler.begin(key, start-e.origin)
	}
	result := sender(ctx, op)
	end := e.now()
	if access != nil {
		access.complete(client, op, &result, end-e.origin)
	}
	if result.Err != nil {
		return result, end
	}

	e.recorder.acknowledge(key, result.ModRevision)
	return result, end
}

// runClient sends one client's operations until the window is over. A successful put or get
// allocates nothing. think is nil without a think time.
func (e *execution) runClient(ctx context.Context, client int, sender Sender, work *workload, think *thinker) {
	shard := e.recorder.shard(client)
	clock := timer.New(ctx, false)
	defer clock.Close()
	schedule := timer.New(e.cut, true) // an open loop may have claimed operations far beyond a cut
	defer schedule.Close()
	defer work.finishInsert(false) // the last operation may never be sent
	var backoff time.Duration
	var firstStart, lastEnd time.Duration // of this client's counted operations
	defer func() { e.busyTime.Add(int64(lastEnd - firstStart)) }()

	for isFirst := true; !e.stopped.Load(); isFirst = false {
		if think != nil && think.pause() != nil {
			return
		}
		op, ready, due := e.nextOperation(work)
		needsFirstSample := e.atLeastOne && lastEnd == 0
		if due >= e.windowEnd() && !needsFirstSample {
			return
		}
		if e.cfg.DropsBacklog && ready-e.windowEnd() >= e.backlogTimeout() {
			return
		}
		start := ready
		if due > ready {
			if schedule.Wait(due-e.now()) != nil && ctx.Err() != nil || due >= e.windowEnd() {
				return
			}
			start = e.now()
		}

		sizesWindow := start < e.windowStart() && !e.cfg.hasFixedLengths() || e.cfg.countsWindow()
		if sizesWindow {
			e.classTimes.begin(op.class(), start)
		}
		var result Result
		var end time.Duration
		e.growth.beginOperation(start)
		if op.Insert || op.followsGet {
			result, end = e.perform(ctx, client, sender, work, start)
		} else { // this saves a call and a copy of the result
			result, end = e.send(ctx, client, sender, work.keyIndex, op, start)
		}
		if sizesWindow {
			e.classTimes.end(op.class(), end, e.cfg.bytesOf(op, &result))
		}
		e.growth.endOperation(end, result.Err)
		e.logRequest(client, op, &result, start, end)
		e.complete(client, op.class(), due, start, end, result.Err)
		if result.Err != nil {
			if e.pacer != nil && start >= e.windowEnd() && e.stopped.Load() && e.recovered.Load() {
				return // the operation is part of Measurement.Backlog
			}
			if !e.handleError(ctx, op.class(), due, result.Err) {
				return
			}
			if !e.countsByDueTime() && end >= e.windowEnd() && !needsFirstSample {
				// The sender retried the operation until after the window, so the window cannot count it.
				e.abandon(op.class(), due)
				return
			}
		}

		w := e.window.Load()
		switch {
		case result.Err != nil, e.isSlice:
		case crosses(w.start, due, end), crosses(w.end, due, end):
			e.addCrossing(op, &result, due, end)
		case due >= w.start && e.cfg.mixesSizes():
			shard.innerBytes.Add(valueBytes(op, &result))
		}
		switch {
		case e.inWindow(w, due, end), needsFirstSample && due >= w.start:
			if e.countsOnly {
				e.count(&result)
				shard.recordWarmup(&result)
			} else {
				shard.record(op, &result, &timing{
					response: end - due,
					service:  end - start,
					lag:      start - max(due, ready),
				})
			}
			if lastEnd == 0 {
				firstStart = start
			}
			lastEnd = end
			atomicMax(&e.lastCompletion, uint64(end))
		case end < w.start || e.countsByDueTime():
			shard.recordWarmup(&result)
		default:
			atomicMax(&e.maxOverrun[op.class()], uint64(end-start))
			atomicMax(&e.lastOverrun, uint64(end))
		}

		if result.Err == nil {
			if e.cfg.Completed != nil {
				e.cfg.Completed.Add(1)
			}
			backoff = 0
			if isFirst && clock.Wait(e.staggerPause(client, start, end)) != nil {
				return
			}
			continue
		}
		// Without a backoff, a closed loop would send a million operations per second to a dead target.
		backoff = min(max(2*backoff, minBackoff), maxBackoff)
		if e.pacer == nil && clock.Wait(backoff) != nil {
			return
		}
	}
}

// addCrossing takes an acknowledged operation that crosses an edge of the window.
func (e *execution) addCrossing(op *Op, result *Result, due, end time.Duration) {
	c := crossing{class: op.class(), start: due, end: end, bytes: e.cfg.bytesOf(op, result)}
	for i := range e.recorder.shards {
		c.overtaken += float64(e.recorder.shards[i].innerBytes.Load())
	}
	e.edges.add(c)
}

// count counts an operation of the window that is kept out of the measurement.
func (e *execution) count(result *Result) {
	if result.Err != nil {
		e.failed.Add(1)
	} else {
		e.acknowledged.Add(1)
	}
}

// nextOperation generates a client's next operation. It also returns when the client was ready to
// send it, and when it is due.
func (e *execution) nextOperation(work *workload) (op *Op, ready, due time.Duration) {
	if e.pacer == nil {
		op = work.next()
		ready = e.now()
		return op, ready, ready
	}
	due, claimed := e.pacer.claim()
	for e.cfg.DropsWarmupBacklog && due < e.windowStart() && e.now() >= e.windowStart() {
		due, claimed = e.pacer.claim()
	}
	op = work.nextFor(claimed)
	return op, e.now(), due
}

// handleError classifies the error of an operation and reports whether the client may continue.
func (e *execution) handleError(ctx context.Context, class Class, due time.Duration, err error) bool {
	switch {
	case ctx.Err() != nil || e.stopped.Load():
		// The execution canceled the operation, so the error is not the target's.
		e.abandon(class, due)
		return false
	case IsPermanent(err):
		e.stopped.Store(true)
		e.cancel(err)
		return false
	case e.recorder.firstError.Load() == nil:
		message := printable.OmitErrorPages(err.Error())
		e.recorder.firstError.CompareAndSwap(nil, &message)
	}
	return true
}

// abandon counts an operation that was sent but received no response.
func (e *execution) abandon(class Class, due time.Duration) {
	e.unfinished.Add(1)
	if at := time.Duration(e.interruptedAt.Load()); at > due { // the interrupt must not hide a stall
		atomicMax(&e.maxOverrun[class], uint64(at-due))
	}
	if e.pacer == nil || due >= e.windowStart() { // an open loop ignores operations that were due in the warm-up
		e.abandoned[class].Add(1)
	}
}

// countsByDueTime reports whether an operation belongs to the window by the time it was due, as
// opposed to the time it completed. See "Accounting" in the package comment.
func (e *execution) countsByDueTime() bool { return e.pacer != nil || e.isSlice }

// inWindow reports whether an operation belongs to the window.
func (e *execution) inWindow(w *window, due, end time.Duration) bool {
	at := end
	if e.countsByDueTime() {
		at = due
	}
	return at >= w.start && at < w.end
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
