package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/subprocess"
	"raftlab/internal/process"
)

// The speed of a shared machine drifts between two consecutive trials by more than the effect of a
// typical setting. The clusters of a group are therefore up at the same time, and the load moves
// between them in short time slices, in random order, so that the drift affects all of them alike.
// Idle clusters are suspended, because their heartbeats would take CPU time from the one under
// load.

const (
	// minSliceLength is the minimum length of a time slice, unless the whole window is shorter.
	minSliceLength = 100 * time.Millisecond
	// minSlices is the number of slices that a trial gets even if operations are so slow that only
	// a few of them fit into one.
	minSlices = 4

	// The first operations of a slice all start at once and find cold caches. A slice therefore
	// skips skipLatencies times the mean latency, but at least minSkip, and then measures for
	// sliceLatencies times the mean latency.
	skipLatencies  = 3
	sliceLatencies = 20
	minSkip        = 15 * time.Millisecond

	// A ranking of another store needs more slices than that to average the machine's noise out, and
	// all its variants have the same load. Its slices still hold more response times than short ones,
	// and last minSliceLength, because that is the period of much background work: etcd commits its
	// database, and Valkey runs its housekeeping, every 100 ms.
	rankingSkipLatencies  = 2
	rankingSliceLatencies = 8
)

// needsSequentialTrials reports whether the trials cannot be interleaved, because each one needs
// the whole machine or because this process cannot suspend its nodes or its load.
func (o *Options) needsSequentialTrials() bool {
	isRemote := o.Pods != nil || o.Generator != ""
	if isRemote || o.SLO != nil || o.Experiment.Metric == results.MetricMemoryRatio || o.Matrix.HasEvents() {
		return true
	}
	return slices.ContainsFunc(o.Matrix.Variants, func(v experiment.Variant) bool {
		// An open loop measures tail latency, which needs an uninterrupted window: queues take time
		// to build up, and servers do periodic work.
		return v.Settings.Cluster.Topology != cluster.Processes || v.Settings.Load.Rate > 0
	})
}

// keepsIdleServersRunning reports whether servers keep running between their time slices, which is
// the default for other stores. If any target keeps running, all do, because a server that was not
// suspended is faster at the start of a slice.
func (o *Options) keepsIdleServersRunning() bool {
	return slices.ContainsFunc(o.Matrix.Variants, func(v experiment.Variant) bool {
		return !v.Settings.Driver().SuspendWhenIdle
	})
}

// interleavedTrial is a trial that is measured in time slices.
type interleavedTrial struct {
	*trial

	session *load.Session
	// generatorUsage is the resource usage of this process during the trial's slices.
	generatorUsage results.Process
	// serverCPU holds the CPU seconds that each server used during the trial's slices. It is empty
	// if idle servers are suspended.
	serverCPU map[string]float64
	// warmupOperations is the number of operations before the first slice.
	warmupOperations uint64
	// meanLatency is the mean latency during the warm-up or, later, the short slices. It is 0 if it
	// is unknown.
	meanLatency time.Duration
	// shortSlices holds the short slices so far, and sliceCredit the fraction of another one that
	// the trial is entitled to; see scheduleShortRound.
	shortSlices []stats.Slice
	sliceCredit float64
}

// measureInterleaved starts and warms up the clusters of a group, interleaves the load between
// them, and records the trials.
func (r *runner) measureInterleaved(ctx context.Context, group []job) (err error) {
	var trials []*interleavedTrial
	defer func() {
		for _, t := range trials {
			err = errors.Join(err, t.close())
		}
	}()
	for _, j := range group {
		trials = append(trials, &interleavedTrial{trial: r.newTrial(j, shortReadBackTime), serverCPU: map[string]float64{}})
	}
	for _, t := range trials {
		if err := r.open(ctx, t.trial); err != nil {
			return err
		}
		t.failIfError(ctx, t.warmUp)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	if r.needsHeapWarmup(runnableTrials(trials)) {
		for _, t := range trials {
			t.failIfError(ctx, t.warmUpHeap)
		}
	}

	r.fitStage(len(runnableTrials(trials)))
	run := r.runSlices
	if r.groupUsesShortSlices {
		run = r.runShortSlices
	}
	if err := run(ctx, runnableTrials(trials)); err != nil {
		return err
	}
	return r.recordInterleaved(ctx, trials)
}

func runnableTrials(trials []*interleavedTrial) []*interleavedTrial {
	return slices.DeleteFunc(slices.Clone(trials), func(t *interleavedTrial) bool { return !t.isRunnable() })
}

// failIfError runs a step of a trial that is still runnable. If the step fails, so does the trial.
func (t *interleavedTrial) failIfError(ctx context.Context, step func(context.Context) error) {
	if !t.isRunnable() {
		return
	}
	if err := step(ctx); err != nil {
		t.fail(errors.Join(err, t.close()))
	}
}

// recordInterleaved evaluates, verifies and records the trials of a group after their last slice.
func (r *runner) recordInterleaved(ctx context.Context, trials []*interleavedTrial) error {
	first := len(r.run.Trials)
	shortSlices := map[string][]stats.Slice{} // by variant ID
	for _, t := range trials {
		var err error
		if t.isRunnable() {
			if r.checkAllFailed() != nil { // t is a ceiling, and runSlices has skipped its slices
				continue
			}
			err = t.finish(ctx)
		}
		if err := r.record(ctx, t.trial, err); err != nil {
			return err
		}
		shortSlices[t.Variant] = t.shortSlices
	}
	if !r.groupUsesShortSlices {
		return nil
	}
	r.shortSliceGroups++
	applyShortSlices(r.shortSliceGroups, r.run.Trials[first:], shortSlices)
	return r.saveTrials()
}

// warmUp connects the clients, runs the warm-up, and suspends the cluster.
func (t *interleavedTrial) warmUp(ctx context.Context) (err error) {
	cfg := t.loadConfig()
	asGenerator(ctx, func(ctx context.Context) { t.session, err = load.NewSession(ctx, cfg, t.target) })
	if err != nil {
		return err
	}
	t.onClose(t.session.Close)

	return t.runWarmup(ctx, cfg.Warmup)
}

// runWarmup runs the load for a time without measuring it, and then suspends the cluster.
func (t *interleavedTrial) runWarmup(ctx context.Context, duration time.Duration) error {
	alive, cancel := t.cancelOnServerExit(ctx, false)
	defer cancel()
	start := time.Now()
	warmup, err := t.session.RunSlice(alive, duration, 0)
	switch {
	case err != nil:
		return cmp.Or(context.Cause(alive), err)
	case t.session.Stalled:
		return errors.New(t.appendNodeProblem(ctx, fmt.Sprintf("an operation got no response within %v", drainTimeout)))
	}

	t.warmupOperations += warmup.Operations
	if warmup.Operations > 0 { // by Little's law
		t.meanLatency = time.Since(start) * time.Duration(t.variant.Settings.Load.Clients) / time.Duration(warmup.Operations)
	}
	t.before = t.sample(ctx)
	return t.signal(syscall.SIGSTOP)
}

// signal suspends or resumes the trial's servers, unless idle servers keep running. A server that
// has exited is not an error here: the trial's own checks report it, and the other trials continue.
func (t *interleavedTrial) signal(sig syscall.Signal) error {
	if t.runner.keepsIdleServersRunning() {
		return nil
	}
	t.suspended = true
	return t.nodes.Signal(sig)
}

// runSlices gives each trial one time slice per round, in random order, until each has been
// measured for the experiment's duration.
func (r *runner) runSlices(ctx context.Context, trials []*interleavedTrial) error {
	latency := medianLatency(trials)
	if len(trials) > 0 && r.isStoreRanking() {
		// The brief warm-up of fresh clusters overstates their latency, which would leave too few slices.
		steady := r.warmups[warmupKey(r.Experiment, r.Matrix, &trials[0].variant)].latency
		latency = cmp.Or(min(latency, steady), latency)
	}
	skip, length, rounds := r.planSlices(r.Experiment.Measure.Duration, latency)
	random := r.newSliceOrder()
	for range rounds {
		random.Shuffle(len(trials), func(i, j int) { trials[i], trials[j] = trials[j], trials[i] })
		for _, t := range trials {
			if !t.canRunSlice() {
				continue
			}
			if _, err := t.runSlice(ctx, t.session.RunSlice, skip, length); err != nil {
				return err
			}
		}
	}
	return nil
}

// newSliceOrder returns the source of randomness for the order of the current group's slices.
func (r *runner) newSliceOrder() *rand.Rand {
	return rand.New(rand.NewPCG(r.Seed, uint64(len(r.run.Trials)))) //nolint:gosec // the order must be reproducible
}

// canRunSlice reports whether another slice of the trial would measure anything.
func (t *interleavedTrial) canRunSlice() bool {
	return t.isRunnable() && !t.session.Stalled && t.runner.checkAllFailed() == nil
}

// medianLatency returns the median of the trials' mean latencies, or 0 if none is known.
func medianLatency(trials []*interleavedTrial) time.Duration {
	var latencies []time.Duration
	for _, t := range trials {
		if t.meanLatency > 0 {
			latencies = append(latencies, t.meanLatency)
		}
	}
	if len(latencies) == 0 {
		return 0
	}
	return median(latencies)
}

// planSlices returns the unmeasured and the measured time of each long slice, and the number of
// slices that make up a window. All trials of a group get the same slices, scaled to their typical
// latency.
func (o *Options) planSlices(window, latency time.Duration) (skip, length time.Duration, rounds int) {
	if o.isStoreRanking() {
		return divideWindow(window, rankingSkipLatencies*latency, rankingSliceLatencies*latency)
	}
	return divideWindow(window, skipLatencies*latency, sliceLatencies*latency)
}

// divideWindow is like planSlices, given the times that a slice would ideally skip and measure.
func divideWindow(window, idealSkip, idealLength time.Duration) (skip, length time.Duration, rounds int) {
	length = min(idealLength, window/minSlices)
	length = min(max(length, minSliceLength), window)
	rounds = max(1, int(math.Round(float64(window)/float64(length))))
	length = window / time.Duration(rounds)
	skip = max(minSkip, min(idealSkip, length/4))
	return skip, length, rounds
}

// sliceFunc is the RunSlice or the CountSlice method of a load.Session.
type sliceFunc func(ctx context.Context, skip, length time.Duration) (load.Interval, error)

// runSlice resumes the trial's servers, runs its load for one slice, and suspends them again. It
// returns an error only if the run must stop.
func (t *interleavedTrial) runSlice(
	ctx context.Context, run sliceFunc, skip, length time.Duration,
) (load.Interval, error) {
	if err := t.signal(syscall.SIGCONT); err != nil {
		return load.Interval{}, err
	}
	alive, cancel := t.cancelOnServerExit(ctx, false)
	defer cancel()

	t.accumulateServerCPU(-1)
	before := process.Usage(nil)
	var suspendErr error
	t.session.OnSliceEnd = func() {
		after := process.Usage(nil)
		t.generatorUsage.CPUS += float64(cpuNanos(after)-cpuNanos(before)) / 1e9
		t.generatorUsage.AllocBytes += after.GetAllocatedBytes() - before.GetAllocatedBytes()
		t.generatorUsage.AllocCount += after.GetAllocatedObjects() - before.GetAllocatedObjects()
		t.accumulateServerCPU(1)
		suspendErr = t.signal(syscall.SIGSTOP)
	}
	iv, err := run(alive, skip, length)

	switch {
	case ctx.Err() == nil && alive.Err() != nil: // a server has exited, or replication has stalled
		t.fail(errors.Join(context.Cause(alive), t.close()))
		return load.Interval{}, nil
	case load.IsPermanent(err):
		t.fail(errors.Join(err, t.close()))
		return load.Interval{}, nil
	case err != nil:
		return load.Interval{}, err
	}
	t.runner.reportInterval(t.job, iv)
	return iv, suspendErr
}

// accumulateServerCPU adds each server's total CPU time, multiplied by sign, to serverCPU. Calling
// it with -1 before a slice and with 1 after it adds the CPU time of that slice.
func (t *interleavedTrial) accumulateServerCPU(sign float64) {
	if !t.runner.keepsIdleServersRunning() {
		return
	}
	for _, n := range t.nodes.Nodes() {
		t.serverCPU[nodeName(n.ID)] += sign * cpuTime(subprocess.Tree(n.PID)).Seconds()
	}
}

// finish resumes the servers after the last slice, and evaluates and verifies the trial.
func (t *interleavedTrial) finish(ctx context.Context) error {
	if err := t.signal(syscall.SIGCONT); err != nil {
		return err
	}
	rec := t.session.Recording()
	t.after = t.sample(ctx)
	// gRPC may have closed a connection while the node was suspended, and needs a retry to reconnect.
	for retries := 0; len(t.after.counters) < len(t.before.counters) && retries < 3; retries++ {
		t.after = t.sample(ctx)
	}
	t.evaluate(rec)
	t.attributeUsage(rec)
	return t.decideOutcome(ctx, rec)
}

// attributeUsage reduces the trial's resource usage and counters to the part that its measured
// operations caused. It removes what was used during the slices of other trials, and then the
// proportion of the operations that were skipped at the start of each slice.
func (t *interleavedTrial) attributeUsage(rec *load.Recording) {
	self := t.Processes[t.selfName]
	self.CPUS = t.generatorUsage.CPUS
	self.AllocBytes = t.generatorUsage.AllocBytes
	self.AllocCount = t.generatorUsage.AllocCount
	t.Processes[t.selfName] = self

	measuredFraction := 1.0
	if rec.Operations > 0 {
		skipped := rec.WarmupOperations - t.warmupOperations
		measuredFraction = float64(rec.Operations) / float64(rec.Operations+skipped)
	}
	scale := func(n uint64) uint64 { return uint64(math.Round(measuredFraction * float64(n))) }
	for name, p := range t.Processes {
		if cpuInSlices, ok := t.serverCPU[name]; ok && !p.Unavailable {
			t.runner.idleServerCPU += p.CPUS - cpuInSlices
			p.CPUS = cpuInSlices
		}
		p.CPUS *= measuredFraction
		p.AllocBytes = scale(p.AllocBytes)
		p.AllocCount = scale(p.AllocCount)
		t.Processes[name] = p
	}
	for name, n := range t.Counters {
		t.Counters[name] = scale(n)
	}
}
