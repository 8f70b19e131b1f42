package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/kube"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/remote"
	"raftlab/bench/internal/results"
)

const (
	// drainTimeout is how long a trial waits for operations in flight after its window. It is
	// generous, because a single response may be very late.
	drainTimeout = 10 * time.Second
	// backlogTimeout replaces drainTimeout if an open loop is behind its schedule. A target that
	// cannot sustain the rate will not catch up, however long the trial waits.
	backlogTimeout = 2 * time.Second
	// maxFailedStarts is the number of consecutive trials that may fail to start before the run stops.
	maxFailedStarts = 3
)

// trial is a trial in progress: its record, its servers and its load generator.
type trial struct {
	results.Trial
	testbed // has no servers if the trial failed to start

	job          job
	generator    remote.Generator // the trial itself, or a remote load generator
	target       driver.Client    // the target of the measured load, if this process generates it
	keyPrefix    string           // separates the trial's keys from others in an external cluster
	stored       storedKeys       // the keys with that prefix
	throttle     *load.Throttle   // nil unless the store is external
	insertedKeys int              // by the loads that preceded the measured one
	readBackTime time.Duration    // time limit for reading back keys that have no history
	extraWarmup  time.Duration    // time that the servers need to reach a steady state

	before    sample    // taken at the start of the window
	after     sample    // taken at the end of the window
	injector  *injector // nil if no events are planned
	suspended bool      // the servers were suspended between time slices
}

// openTrial starts the servers and the load generator of a trial, preloads its keys, and waits for
// a steady state. If that fails, it returns a trial that is marked as failed. It returns an error
// only if the run must stop.
func (r *runner) openTrial(ctx context.Context, j job, readBackTime time.Duration) (*trial, error) {
	t := r.newTrial(j, readBackTime)
	if err := r.open(ctx, t); err != nil {
		return nil, err
	}
	return t, nil
}

// open is like openTrial for a trial that newTrial has returned.
func (r *runner) open(ctx context.Context, t *trial) error {
	t.Started = time.Now() // the trial may have waited for the others in its group
	r.reportInterval(t.job, load.Interval{})
	if problem, skip := r.earlierFailure(t); skip {
		t.Downgrade(results.OutcomeFailed, problem)
		return nil
	}

	t.claimSpare()
	if r.stage != nil { // a search may well try several values in a row that do not work
		r.failedStarts = 0
	}
	r.failedStarts++
	err := t.prepare(ctx)
	if err == nil {
		r.failedStarts = 0
		return nil
	}
	err = errors.Join(err, t.close())
	switch {
	case errors.As(err, new(*results.UsageError)):
		return fmt.Errorf("%s: %w", t.variant.Name, err)
	case errors.Is(err, ErrSpaceLimit):
		return err
	case load.IsPermanent(err): // specific to this variant, so the others may still start
		r.failedStarts = 0
	case r.failedStarts == maxFailedStarts:
		return fmt.Errorf("%d consecutive trials failed to start; last error: %s: %w",
			maxFailedStarts, t.variant.Name, err)
	}
	t.fail(err)
	return nil
}

func (r *runner) newTrial(j job, readBackTime time.Duration) *trial {
	variant := r.Matrix.Variants[j.variant]
	t := &trial{
		Trial: results.Trial{
			Variant:    variant.ID,
			Repetition: j.repetition,
			Kind:       j.kind,
			Started:    time.Now(),
			Outcome:    results.OutcomeOK,
		},
		testbed: testbed{
			runner:   r,
			variant:  variant,
			selfName: results.ProcessShared,
			pids:     map[string]int{},
			pprof:    map[string]string{},
		},
		job:          j,
		readBackTime: readBackTime,
	}
	if variant.Settings.Cluster.Topology == cluster.External {
		var previous *load.Throttle
		if r.lastExternal != nil {
			previous = r.lastExternal.throttle
		}
		t.throttle = previous.WithRate(r.maxRate(&variant.Settings))
	}
	if j.kind == results.TrialSearch {
		t.variant.Settings.Load.Rate = j.rate
		t.Clients = t.variant.Settings.Load.Clients
	}
	return t
}

// earlierFailure reports whether earlier failures of a trial's variant make the trial pointless,
// and returns their cause.
func (r *runner) earlierFailure(t *trial) (problem string, skip bool) {
	if problem, ok := r.permanentErrors[t.Variant]; ok {
		return problem, true
	}
	// A regression gate keeps trying, because it must distinguish a flaky start from a regression.
	triedEnough := t.job.repetition > results.MaxConsecutiveFailures && r.MaxRegression == 0
	problem = r.run.FailedVariants()[t.Variant]
	return problem, problem != "" && (t.job.repetition == 0 || triedEnough)
}

// fail marks the trial as failed. If the error is permanent, the variant is not tried again.
func (t *trial) fail(err error) {
	t.Downgrade(results.OutcomeFailed, err.Error())
	if load.IsPermanent(err) {
		t.Limit = t.limitOf(err)
		t.runner.permanentErrors[t.Variant] = err.Error()
	}
}

// isRunnable reports whether the trial has not failed so far.
func (t *trial) isRunnable() bool { return t.Outcome != results.OutcomeFailed }

// startTimeout returns how long the servers may take to start, and how long the preload may stall.
func (t *trial) startTimeout() time.Duration {
	s := &t.variant.Settings
	timeout := defaultStartTimeout
	if s.Cluster.Topology == cluster.Kubernetes {
		timeout = kube.StartTimeout
	}
	return cmp.Or(s.Driver().StartTimeout, timeout)
}

// prepare does everything that precedes the trial's own warm-up.
func (t *trial) prepare(ctx context.Context) error {
	defer runtime.GC() // so that this trial does not pay for the garbage of the previous one
	startCtx, cancel := context.WithTimeout(ctx, t.startTimeout())
	defer cancel()
	if !t.variant.Settings.InProcess() {
		t.selfName = results.ProcessGenerator
	}

	if err := t.start(startCtx); err != nil {
		return err
	}
	if err := t.unlessServerExits(startCtx, t.connect); err != nil {
		return err
	}
	t.timeStart()
	if t.usesExternalStore() {
		t.claimKeys(ctx)
	}
	if err := t.unlessServerExits(ctx, t.preload); err != nil {
		return err
	}
	return t.ensureWarm(ctx)
}

// unlessServerExits calls fn with a context that is canceled when a server exits. If fn fails for
// that reason, it returns the cause of the exit instead of fn's error.
func (t *trial) unlessServerExits(ctx context.Context, fn func(context.Context) error) error {
	alive, cancel := t.cancelOnServerExit(ctx, false)
	defer cancel()
	err := fn(alive)
	if err != nil && ctx.Err() == nil && alive.Err() != nil {
		return context.Cause(alive)
	}
	return err
}

// connect connects the load generator to servers that have just started.
func (t *trial) connect(ctx context.Context) error {
	if !t.system.ReadyOnStart && !t.usesExternalStore() {
		if err := t.waitUntilServing(ctx); err != nil {
			return err
		}
	}
	return t.openGenerator(ctx)
}

// measureWindow runs the load in one uninterrupted window, injects the planned events, collects
// profiles if this is a profiling trial, and evaluates the result.
func (t *trial) measureWindow(ctx context.Context) error {
	task := t.newTask(remote.Measure, t.loadConfig())
	var prof *profiler
	if t.job.profile != nil {
		var err error
		if prof, err = t.newProfiler(ctx, t.job.profile); err != nil {
			return err
		}
	}

	monitorCtx, stopMonitor := context.WithCancel(ctx)
	defer stopMonitor()
	var monitor sync.WaitGroup
	task.OnInterval = func(iv load.Interval) {
		if iv.BeginsWindow() {
			windowStart := time.Now()
			if prof != nil {
				prof.start(monitorCtx)
			}
			monitor.Go(func() { t.monitorWindow(monitorCtx, windowStart, task.Load.Duration) })
		}
		t.runner.reportInterval(t.job, iv)
	}

	alive, cancel := t.cancelOnServerExit(ctx, t.variant.Settings.Events != nil)
	defer cancel()
	defer context.AfterFunc(alive, stopMonitor)() // after the window, it may still await a catch-up
	result, err := t.generator.Run(alive, task)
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

	t.evaluate(result.Recording)
	if prof != nil {
		prof.finish(ctx, &t.Trial)
	}
	return t.decideOutcome(ctx, result.Recording)
}

// monitorWindow samples all counters at both ends of the window and injects the planned events in
// between. The events start after the first sample, which would otherwise block on a paused node.
func (t *trial) monitorWindow(ctx context.Context, start time.Time, length time.Duration) {
	window, cancelWindow := context.WithDeadline(ctx, start.Add(length))
	defer cancelWindow()
	t.before = t.sample(ctx)

	if plan := t.variant.Settings.Events; len(plan) > 0 {
		recovery, cancelRecovery := context.WithDeadline(ctx, start.Add(length+t.recoveryTimeout()))
		defer cancelRecovery()
		t.injector = startInjector(window, recovery, start, &t.testbed, plan, t.variant.Settings.Node.Faults())
		defer func() { <-t.injector.done }()
	}

	<-window.Done()
	if ctx.Err() == nil {
		t.after = t.sample(ctx)
	}
}
