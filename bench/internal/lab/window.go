package lab

import (
	"context"
	"errors"
	"sync"
	"time"

	"raftlab/bench/internal/lab/fault"
	"raftlab/bench/internal/lab/generator"
	"raftlab/bench/internal/lab/lag"
	"raftlab/bench/internal/lab/profile"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/internal/timer"
)

// interruptGrace is how long an interrupted trial may take to query its nodes and check its writes.
const interruptGrace = 3 * time.Second

// measureWhole measures the only job of a batch in one uninterrupted window.
func (l *Lab) measureWhole(ctx context.Context, b *Batch) ([]results.Trial, error) {
	t := l.newTrial(b, b.Jobs[0])
	if err := l.open(ctx, t); err != nil {
		return nil, err
	}
	if t.isRunnable() && b.Policy.Ending == Interruptible && t.generator.addr == "" {
		return l.measureUntilInterrupt(ctx, t)
	}
	var measureErr error
	if t.isRunnable() {
		measureErr = t.measureWindow(ctx)
	}
	if err := l.finish(ctx, t, measureErr); err != nil {
		return nil, err
	}
	return []results.Trial{t.result}, nil
}

// measureUntilInterrupt measures and finishes an open trial. If ctx is done after its window has begun,
// it returns what the trial has measured so far, together with ctx.Err().
func (l *Lab) measureUntilInterrupt(ctx context.Context, t *trial) ([]results.Trial, error) {
	detached := context.WithoutCancel(ctx)
	extended, cancel := context.WithCancel(detached)
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		if t.hasWindow.Load() {
			_ = timer.Sleep(extended, interruptGrace) // it ends early if the trial does
		}
		cancel()
	})()

	t.interrupt = ctx.Done()
	if err := l.finish(detached, t, t.measureWindow(extended)); err != nil {
		return nil, err
	}
	if ctx.Err() != nil && t.result.Operations == 0 {
		return nil, ctx.Err()
	}
	return []results.Trial{t.result}, ctx.Err()
}

// measureWindow runs the load, injects the planned events, collects profiles if the job asks for
// them, and evaluates the result.
func (t *trial) measureWindow(ctx context.Context) (err error) {
	task := t.newTask(generator.Measure, t.loadPlan())
	extraWarmup := t.shiftPhase(ctx, task.Load.Warmup)
	task.Load.Warmup += extraWarmup
	task.Interrupt = t.interrupt
	task.Requests = t.bed.Capture.Requests()
	early := earlyEnd{served: make(chan struct{}), reached: make(chan struct{})}
	markServed := sync.OnceFunc(func() { close(early.served) })
	task.EndWindow = early.reached
	var profiler *profile.Profiler
	if options := t.job.Profile; options != nil {
		processes := profile.Processes{Servers: t.bed, Generator: t.generator.addr, Self: t.selfName()}
		if profiler, err = profile.New(ctx, options, processes, t.config.Dir); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, profiler.Close()) }()
		profiler.Prepare(ctx)
	}

	recorder := t.newActivityRecorder()
	followers := t.monitorLag(ctx, recorder)
	var sampler sync.WaitGroup
	defer sampler.Wait()
	samplerCtx, stopSampler := context.WithCancel(ctx)
	defer stopSampler()
	sampler.Go(func() { followers.Run(samplerCtx) })

	counted := make(chan struct{})
	if counting := task.Load.Counting; counting != nil {
		setbacks := t.newSetbackMonitor(ctx)
		sampler.Go(func() { setbacks.run(samplerCtx) })
		counting.Setbacks = setbacks.latest
		counting.OnWindowEnd = func() { close(counted) }
	}

	monitorCtx, stopMonitor := context.WithCancel(ctx)
	defer stopMonitor()
	var monitor sync.WaitGroup
	var m measurement
	var windowStart time.Time
	task.OnInterval = func(iv load.Interval) {
		if iv.BeginsWindow() {
			windowStart = time.Now()
			plan := task.Load
			plan.Duration = iv.Window
			followers.BeginWindow()
			t.hasWindow.Store(true)
			if profiler != nil {
				profiler.SetWindow(iv.Window)
				profiler.Start(monitorCtx, either(monitorCtx, t.interrupt, early.reached))
			}
			monitor.Go(func() { m = t.monitorWindow(monitorCtx, windowStart, &plan, followers, counted, early) })
		}
		if !iv.Warmup && iv.Operations > 0 {
			markServed()
		}
		t.report(iv)
	}

	alive, cancel := t.watch(ctx, t.variant.Settings.Events != nil)
	defer cancel()
	defer context.AfterFunc(alive, stopMonitor)() // after the window, it may still await a catch-up
	result, err := t.run(alive, task)
	t.bed.Capture.End()
	if err != nil {
		stopMonitor()
	}
	monitor.Wait()
	stopSampler()
	if ctx.Err() == nil && alive.Err() != nil { // a server has exited, or replication has stalled
		t.fail(context.Cause(alive))
		return nil
	}
	if err != nil {
		return err
	}

	m.load = result.Load
	t.recordLengths(lengths{Warmup: m.load.Plan.Warmup - extraWarmup, Window: m.load.Plan.Duration})
	t.loadTime += m.load.Plan.Warmup + m.load.Window()
	t.evaluate(&m)
	t.recordUtilization(m.after.At.Sub(m.before.At), &m.busy)
	if recorder != nil {
		spans := recorder.Finish(ctx, t.bed.Nodes.Nodes(), windowStart, m.load.Window())
		t.result.ActivityResult = results.NewActivityResult(spans, m.load.Completions)
	}
	if profiler != nil {
		profiler.Finish(ctx, &t.result)
	}
	return t.decideOutcome(ctx, &m)
}

// either returns a channel that is closed when a or b is, unless ctx is done first.
func either(ctx context.Context, a, b <-chan struct{}) <-chan struct{} {
	closed := make(chan struct{})
	go func() {
		select {
		case <-a:
		case <-b:
		case <-ctx.Done():
			return
		}
		close(closed)
	}()
	return closed
}

// monitorWindow samples all counters at both ends of the window and injects the planned events in
// between. The events start after the first sample, which would otherwise block on a paused node.
// The window ends after plan.Duration, when counted is closed, or after a catch-up.
func (t *trial) monitorWindow(
	ctx context.Context, start time.Time, plan *load.Plan, followers *lag.Monitor,
	counted <-chan struct{}, early earlyEnd,
) measurement {
	end := start.Add(plan.Duration)
	window, cancelWindow := context.WithDeadline(ctx, end)
	defer cancelWindow()
	recovery, cancelRecovery := context.WithDeadline(ctx, end.Add(plan.RecoveryTimeout))
	defer cancelRecovery()
	t.bed.Capture.Begin(ctx, start, t.recordingOffset()) // before the sample, which would count its allocation
	var first sync.WaitGroup
	first.Go(func() { t.bed.RPCs.Begin(ctx) })
	m := measurement{before: t.sample(ctx), followers: followers}
	busyBefore := t.bed.BusyTimes(ctx)
	first.Wait()

	if s := &t.variant.Settings; len(s.Events) > 0 {
		var meter fault.Meter
		if t.job.Focus != results.FocusLoad {
			meter = t.meterCatchUp
		}
		m.events = fault.Start(window, recovery, start, t.bed, followers, meter, s)
		defer m.events.Wait()
	}
	if t.planner.endsAtCatchUp(t.batch, t.job) {
		go early.await(window, m.events)
	}

	select {
	case <-window.Done():
	case <-counted:
	case <-early.reached:
	case <-t.interrupt:
		cancelWindow()
		cancelRecovery()
	}
	if ctx.Err() == nil {
		var last sync.WaitGroup
		last.Go(func() { followers.EndLoad(ctx) })
		last.Go(func() { m.busy.Add(busyBefore, t.bed.BusyTimes(ctx)) })
		last.Go(func() { t.bed.RPCs.End(ctx) })
		m.after = t.sample(ctx)
		last.Wait()
	}
	return m
}
