package lab

import (
	"context"
	"errors"
	"sync"
	"time"

	"raftlab/bench/internal/lab/fault"
	"raftlab/bench/internal/lab/generator"
	"raftlab/bench/internal/lab/profile"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
)

// measureWhole measures the only job of a batch in one uninterrupted window.
func (l *Lab) measureWhole(ctx context.Context, b *Batch) ([]results.Trial, error) {
	if err := l.provideClusters(ctx, b); err != nil {
		return nil, err
	}
	t := l.newTrial(b, b.Jobs[0])
	if err := l.open(ctx, t); err != nil {
		return nil, err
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

// measureWindow runs the load, injects the planned events, collects profiles if the job asks for
// them, and evaluates the result.
func (t *trial) measureWindow(ctx context.Context) (err error) {
	task := t.newTask(generator.Measure, t.loadConfig())
	var profiler *profile.Profiler
	if options := t.job.Profile; options != nil {
		processes := profile.Processes{Servers: t.launch.bed, Generator: t.generator.addr, Self: t.selfName()}
		if profiler, err = profile.New(ctx, options, processes, t.config.Dir); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, profiler.Close()) }()
	}

	monitorCtx, stopMonitor := context.WithCancel(ctx)
	defer stopMonitor()
	var monitor sync.WaitGroup
	var m measurement
	task.OnInterval = func(iv load.Interval) {
		if iv.BeginsWindow() {
			windowStart := time.Now()
			if profiler != nil {
				profiler.Start(monitorCtx)
			}
			monitor.Go(func() { m = t.monitorWindow(monitorCtx, windowStart, &task.Load) })
		}
		if t.timeline != nil {
			t.timeline.add(ctx, iv)
		}
		t.report(iv)
	}

	alive, cancel := t.watch(ctx, t.variant.Settings.Events != nil)
	defer cancel()
	defer context.AfterFunc(alive, stopMonitor)() // after the window, it may still await a catch-up
	result, err := t.run(alive, task)
	if err != nil {
		stopMonitor()
	}
	monitor.Wait()
	if ctx.Err() == nil && alive.Err() != nil { // a server has exited, or replication has stalled
		t.fail(context.Cause(alive))
		return nil
	}
	if err != nil {
		return err
	}

	m.load = result.Recording
	t.loadTime += task.Load.Warmup + task.Load.Duration
	t.evaluate(&m)
	if profiler != nil {
		profiler.Finish(ctx, &t.result)
	}
	return t.decideOutcome(ctx, &m)
}

// monitorWindow samples all counters at both ends of the window and injects the planned events in
// between. The events start after the first sample, which would otherwise block on a paused node.
func (t *trial) monitorWindow(ctx context.Context, start time.Time, cfg *load.Config) measurement {
	end := start.Add(cfg.Duration)
	window, cancelWindow := context.WithDeadline(ctx, end)
	defer cancelWindow()
	m := measurement{before: t.sample(ctx)}

	if s := &t.variant.Settings; len(s.Events) > 0 {
		recovery, cancelRecovery := context.WithDeadline(ctx, end.Add(cfg.RecoveryTimeout))
		defer cancelRecovery()
		m.events = fault.Start(window, recovery, start, t.launch.bed, s)
		defer m.events.Wait()
	}

	<-window.Done()
	if ctx.Err() == nil {
		m.after = t.sample(ctx)
	}
	return m
}
