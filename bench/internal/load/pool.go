package load

import (
	"context"
	"math"
	"runtime"
	"sync/atomic"
	"time"
)

// Pool is a set of connected clients whose load runs in time slices. No operation is in flight
// between two slices, so the pools of several targets can be interleaved on one machine while
// each keeps its clients and connections. An open loop or a load with a think time cannot be measured
// in slices; use [Run] for it.
//
// A Pool is not safe for concurrent use.
type Pool struct {
	plan        Plan
	ctx         context.Context
	cancel      context.CancelCauseFunc
	target      Target
	senders     []Sender
	workloads   []*workload
	recorder    *recorder
	lanes       []*lane // nil in a closed loop
	measurement *Measurement
	interval    *counts                   // scratch space, reset after each interval
	unsent      [numClasses]atomic.Uint64 // by type: operations that were due in the window, but never sent
	abandoned   [numClasses]atomic.Uint64 // operations that were sent but received no response
	wasServing  atomic.Bool               // the target has recovered after the window

	// Requests, if not nil, receives single operations. It must not change during a slice.
	Requests *RequestLog
	// OnSliceEnd, if not nil, is called after the last response of each slice, before the pool
	// spends CPU time on aggregating the results.
	OnSliceEnd func()
	// Stalled is set once a slice has ended with operations still in flight. Further slices would
	// yield no useful measurements.
	Stalled bool
}

// NewPool connects all clients, or fails if any of them cannot connect. They stay connected
// until ctx is done or Close is called. RunSlice ignores plan.Warmup, plan.Duration and plan.Interval.
func NewPool(ctx context.Context, plan Plan, target Target) (*Pool, error) {
	plan = plan.withDefaults()
	p := &Pool{
		plan:        plan,
		target:      target,
		workloads:   newWorkloads(&plan.Config),
		recorder:    newRecorder(&plan, runtime.GOMAXPROCS(0)),
		measurement: &Measurement{Plan: plan, counts: newCounts(&plan.Config)},
		interval:    newCounts(&plan.Config),
		lanes:       newLanes(&plan.Config),
	}

	p.ctx, p.cancel = context.WithCancelCause(ctx)
	var err error
	if p.senders, err = connect(p.ctx, target, plan.Clients); err != nil {
		p.cancel(nil)
		return nil, err
	}
	return p, nil
}

// Close disconnects the clients.
func (p *Pool) Close() { p.cancel(nil) }

// RunSlice sends operations for skip+length, waits for all responses, and returns the slice as an
// interval. It records the operations that start after skip with their full latency, so a slow
// operation is never truncated. If length is 0, the whole slice is warm-up.
//
// The length of the interval is the mean time that the clients spent on the recorded operations.
// With the nominal length, the throughput of slow operations would depend on how many of them
// happen to fit into a slice.
//
// Operations without a response after Plan.DrainTimeout are abandoned and counted as Unfinished.
// RunSlice fails if ctx is done, or if an operation returns a permanent error, which also closes
// the pool.
func (p *Pool) RunSlice(ctx context.Context, skip, length time.Duration) (Interval, error) {
	e := p.newSlice(skip, length)
	iv, err := p.runSlice(ctx, e)
	if err != nil {
		return Interval{}, err
	}
	p.measurement.End = p.measurement.End.Add(iv.Length)
	return p.endInterval(iv), nil
}

// CountSlice is like RunSlice, but only counts the operations, which makes it cheap enough for
// slices of a few milliseconds. The interval it returns has no latencies. In the measurement, these
// operations appear as warm-up and take up no time. Those that fail are in CountSliceErrors rather
// than in Errors, which would overstate the error rate. length must be positive.
func (p *Pool) CountSlice(ctx context.Context, skip, length time.Duration) (Interval, error) {
	e := p.newSlice(skip, length)
	e.countsOnly = true
	iv, err := p.runSlice(ctx, e)
	iv.Operations = e.acknowledged.Load()
	iv.Errors = e.failed.Load()
	p.measurement.CountSliceErrors += iv.Errors
	return iv, err
}

func (p *Pool) newSlice(skip, length time.Duration) *execution {
	e := p.newExecution(skip)
	e.setWindow(skip, length)
	e.isSlice = true
	e.atLeastOne = length > 0
	return e
}

// runSlice runs the clients through a slice, and returns its interval without any counts.
func (p *Pool) runSlice(ctx context.Context, e *execution) (Interval, error) {
	if err := e.drive(ctx, func() error { return nil }); err != nil {
		return Interval{}, err
	}
	if p.OnSliceEnd != nil {
		p.OnSliceEnd()
	}
	p.Stalled = p.Stalled || e.stopped.Load()

	length := e.window.Load().length()
	iv := Interval{Offset: p.measurement.Window(), Length: length, Warmup: length == 0}
	if iv.Warmup {
		iv.SlowestLatency = e.classTimes.slowest(e.now())
	}
	if e.atLeastOne {
		iv.Length = time.Duration(e.busyTime.Load()) / time.Duration(len(p.senders))
	}
	return iv, nil
}

// endInterval moves everything that was recorded since the previous interval into the measurement,
// and returns iv with its counts filled in.
func (p *Pool) endInterval(iv Interval) Interval {
	c := p.interval
	p.recorder.swap(c)
	if iv.Warmup {
		iv.Operations = c.warmupOperations
		iv.Errors = c.warmupErrors
		p.measurement.counts.warmupOperations += c.warmupOperations
		// This goroutine wakes up some microseconds after the warm-up has ended, so c may already
		// hold operations of the window. They stay in c and become part of the first interval.
		c.resetWarmup()
		return iv
	}

	defer c.reset()
	iv.Operations = c.operations
	iv.Errors = c.totalErrors()
	if !iv.isEmptyDrain() {
		p.measurement.addInterval(&iv, c)
	}
	p.measurement.counts.add(c)
	return iv
}

// Measurement returns the combined result of all slices. Call it once, after the last slice. Its
// window is the sum of the slices, and its WarmupOperations include the skipped operations.
func (p *Pool) Measurement() *Measurement {
	r := p.measurement
	p.recorder.swap(r.counts) // CountSlice leaves its counts in the recorder
	r.finish(p.recorder)
	r.FailedByClass = p.failedByClass()
	return r
}

// failedByClass breaks the errors and the unfinished operations down by class. Operations that were
// due but never sent have only a type, so they are split by the ratio of large values.
func (p *Pool) failedByClass() [numClasses]uint64 {
	failed := p.measurement.counts.errorsByClass
	if p.measurement.Unfinished == 0 { // as after an interrupt
		return failed
	}
	for class := range numClasses {
		failed[class] += p.abandoned[class].Load() + p.unsent[class].Load()
	}
	for kind := range numKinds {
		large := uint64(math.Round(p.plan.Large.ratio() * float64(p.unsent[classOf(kind, false)].Load())))
		failed[classOf(kind, false)] -= large
		failed[classOf(kind, true)] += large
	}
	return failed
}
