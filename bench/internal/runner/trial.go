package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/kube"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/remote"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// A trial waits so long for answers after its window. A service that can't keep up with a rate will not
// catch up in a longer time, but a single answer may come late.
const (
	backlogTimeout = 2 * time.Second
	drainTimeout   = 10 * time.Second
)

// trial is a trial under way: its record, its servers and its load.
type trial struct {
	results.Trial // a failed one has no servers
	testbed

	job          job
	generator    remote.Generator // this trial, or a process on another machine
	target       driver.Client    // of this trial's own load
	keyPrefix    string           // separates this trial's keys from others in an external cluster
	stored       storedKeys       // with that prefix
	readBackTime time.Duration    // to read back keys without a history
	extraWarmup  time.Duration    // that the service takes to get up to speed

	before, after sample    // at the ends of the window
	injector      *injector // nil without a plan
	suspended     bool      // the servers were stopped between slices
}

// openTrial starts the cluster and the generator of a trial, and preloads keys to read. It returns
// a failed trial if that does not work, or an error if the run has to end.
func (r *runner) openTrial(ctx context.Context, j job, verifyTime time.Duration) (*trial, error) {
	t := &trial{
		job: j, readBackTime: verifyTime, testbed: testbed{
			runner: r, variant: r.Matrix.Variants[j.variant], selfName: results.ProcessShared,
			pids: map[string]int{}, pprof: map[string]string{},
		},
	}
	r.reportInterval(j, load.Interval{})
	if j.kind == results.TrialSearch {
		t.variant.Settings.Load.Rate = j.rate
	}
	t.Trial = results.Trial{
		Variant: t.variant.ID, Repetition: j.repetition, Kind: j.kind, Started: time.Now(), Outcome: results.OutcomeOK,
	}
	if j.kind == results.TrialSearch {
		t.Clients = t.variant.Settings.Load.Clients
	}
	if problem, ok := r.permanentErrors[t.Variant]; ok {
		t.Downgrade(results.OutcomeFailed, problem)
		return t, nil
	}
	// A gate tells chance from a regression by trying again.
	giveUp := j.repetition == 0 || j.repetition > results.MaxConsecutiveFailures && r.MaxRegression == 0
	if problem := r.run.FailedVariants()[t.Variant]; problem != "" && giveUp {
		t.Downgrade(results.OutcomeFailed, problem)
		return t, nil
	}
	r.failedStarts++
	err := t.prepare(ctx)
	if err == nil {
		r.failedStarts = 0
		return t, nil
	}
	err = errors.Join(err, t.close())
	switch {
	case errors.As(err, new(*results.UsageError)):
		return nil, fmt.Errorf("%s: %w", t.variant.Name, err)
	case errors.Is(err, ErrSpaceLimit):
		return nil, err
	case load.IsPermanent(err): // it says nothing about the other variants
		r.failedStarts = 0
	case r.failedStarts == 3:
		return nil, fmt.Errorf("three starts in a row failed; the last: %s: %w", t.variant.Name, err)
	}
	t.fail(err)
	return t, nil
}

// fail marks the trial as failed. After a permanent error, its variant is not tried again.
func (t *trial) fail(err error) {
	t.Downgrade(results.OutcomeFailed, err.Error())
	if load.IsPermanent(err) {
		t.runner.permanentErrors[t.Variant] = err.Error()
	}
}

// checkAllFailed returns an error if all measured variants have failed permanently.
func (r *runner) checkAllFailed() error {
	var first error
	for _, v := range r.run.MeasuredVariants() {
		problem, failed := r.permanentErrors[v.ID]
		if !failed {
			return nil
		}
		first = cmp.Or(first, fmt.Errorf("every variant failed, and a retry can't help: %s", problem))
	}
	return first
}

// startTimeout returns how long the servers may take to start, and to show progress with the preload.
func (t *trial) startTimeout() time.Duration {
	s, limit := &t.variant.Settings, startTimeout
	if s.Cluster.Topology == cluster.Kubernetes {
		limit = kube.StartTimeout
	}
	return cmp.Or(driver.Lookup(s.Target).StartTimeout, limit)
}

func (t *trial) prepare(ctx context.Context) error {
	s := &t.variant.Settings
	run := ctx
	ctx, cancel := context.WithTimeout(ctx, t.startTimeout())
	defer cancel()
	if !s.InProcess() {
		t.selfName = results.ProcessGenerator
	}
	err := t.start(ctx)
	if err == nil {
		err = t.unlessServerExits(ctx, t.connect)
	}
	if err == nil && t.usesExternalStore() {
		t.claimKeys(run)
	}
	if err == nil {
		err = t.unlessServerExits(run, t.preload)
	}
	if err == nil {
		err = t.ensureWarm(run)
	}
	// Otherwise this trial would collect the garbage of the one before.
	runtime.GC()
	return err
}

// unlessServerExits calls do with a context that ends when a server exits, and then returns that as the error.
func (t *trial) unlessServerExits(ctx context.Context, do func(context.Context) error) error {
	alive, end := t.cancelOnServerExit(ctx, false)
	defer end()
	err := do(alive)
	if err != nil && ctx.Err() == nil && alive.Err() != nil {
		return context.Cause(alive)
	}
	return err
}

// connect connects the generator to servers that have started.
func (t *trial) connect(ctx context.Context) error {
	if !t.system.ReadyOnStart && !t.usesExternalStore() {
		if err := t.waitUntilServing(ctx); err != nil {
			return err
		}
	}
	return t.openGenerator(ctx)
}

func (t *trial) isRunnable() bool { return t.Outcome != results.OutcomeFailed }

// measure runs the trials of a turn and records them. An error ends the run; problems of one trial
// are recorded in it.
func (r *runner) measure(ctx context.Context, group []job) error {
	if err := r.measureGroup(ctx, group); err != nil {
		return err
	}
	return r.checkAllFailed()
}

func (r *runner) measureGroup(ctx context.Context, group []job) error {
	defer r.configureRuntime(group)()
	if nodes, _ := requiredResources(r.Matrix, group); nodes > 0 {
		r.nodeMemory = memoryForNodes(r.run.Environment.MemoryBytes) / setting.Size(nodes)
	}
	r.groupStart, r.groupSize, r.groupErrors = time.Now(), len(group), 0
	if len(group) > 1 {
		return r.measureInterleaved(ctx, group)
	}
	verify := defaultReadBackTime
	if r.SLO != nil { // of many trials
		verify = shortReadBackTime
	}
	t, err := r.openTrial(ctx, group[0], verify)
	if err != nil {
		return err
	}
	if t.isRunnable() {
		err = t.measureWindow(ctx)
	}
	return r.record(ctx, t, err)
}

// record ends a trial and adds it to the run. err is the error of the measurement.
func (r *runner) record(ctx context.Context, t *trial, err error) error {
	err = errors.Join(err, t.close())
	if ctx.Err() != nil {
		return ctx.Err()
	}
	switch {
	case errors.Is(err, ErrSpaceLimit): // the trial was cut short, so it has no results
		return err
	case errors.As(err, new(*results.UsageError)): // a trial without a preload finds a wrong --quota only now
		return err
	case load.IsPermanent(err):
		t.fail(err)
	case err != nil:
		t.Downgrade(results.OutcomeInvalid, err.Error())
	}
	if t.Rate = t.job.rate; t.Rate > 0 {
		if met, err := r.SLO.Met(&t.Trial); err == nil {
			t.Met = &met
		}
	}
	r.run.Trials = append(r.run.Trials, t.Trial)
	r.run.TrialsCompleted = len(r.run.Trials)
	return r.Dir.WriteRun(r.run)
}

// measureWindow runs the load in one window, with the planned events and profiles.
func (t *trial) measureWindow(ctx context.Context) (err error) {
	var capture *profiler
	task := t.newTask(remote.Measure, t.loadConfig())
	if t.job.kind == results.TrialProfile {
		if capture, err = t.newProfiler(ctx, task.Load.Duration); err != nil {
			return err
		}
	}
	watching, stopWatching := context.WithCancel(ctx)
	defer stopWatching()
	var window sync.WaitGroup
	task.OnInterval = func(iv load.Interval) {
		if begin := time.Now(); iv.BeginsWindow() {
			if capture != nil {
				capture.start(watching)
			}
			window.Go(func() { t.monitorWindow(watching, begin, task.Load.Duration) })
		}
		t.runner.reportInterval(t.job, iv)
	}
	alive, end := t.cancelOnServerExit(ctx, t.variant.Settings.Events != nil)
	defer end()
	made, err := t.generator.Run(alive, task)
	if err != nil {
		stopWatching()
	}
	window.Wait()
	if ctx.Err() == nil && alive.Err() != nil {
		t.Downgrade(results.OutcomeFailed, context.Cause(alive).Error())
		return nil
	}
	if err != nil {
		return err
	}
	t.evaluate(made.Recording)
	if capture != nil {
		if err := capture.finish(ctx, &t.Trial); err != nil {
			t.Warn(err.Error())
		}
	}
	return t.decideOutcome(ctx, made.Recording)
}

// monitorWindow samples all counters at both ends of a window, and carries out the planned events. These
// follow the first sample, which would wait for a paused node.
func (t *trial) monitorWindow(ctx context.Context, begin time.Time, length time.Duration) {
	window, end := context.WithDeadline(ctx, begin.Add(length))
	defer end()
	t.before = t.sample(ctx)
	if plan := t.variant.Settings.Events; len(plan) > 0 {
		recovery, stop := context.WithDeadline(ctx, begin.Add(length+t.recoveryTimeout()))
		defer stop()
		t.injector = startInjector(window, recovery, begin, &t.testbed, plan, t.variant.Settings.Node.Faults())
		defer func() { <-t.injector.done }()
	}
	if <-window.Done(); ctx.Err() == nil {
		t.after = t.sample(ctx)
	}
}

// evaluate copies the figures of a recording to the trial.
func (t *trial) evaluate(rec *load.Recording) {
	t.WindowS = rec.Window().Seconds()
	t.Operations, t.Errors, t.ErrorsByCode, t.Unfinished = rec.Operations, rec.Errors, rec.ErrorsByCode, rec.Unfinished
	t.OpsPerS = rec.OpsPerSecond()
	if rec.Operations > 0 {
		t.BytesPerS = t.OpsPerS * float64(rec.ValueBytes) / float64(rec.Operations)
	}
	t.SetLatencies(rec, t.runner.SLO)
	for _, revision := range rec.AckedRevisions {
		if revision > 0 && !t.system.Stateless { // an echo server stores nothing
			t.AckedKeys++
		}
	}
	for _, iv := range rec.Intervals {
		t.Series = append(t.Series, results.Point{
			OffsetS: iv.Offset.Seconds(), Operations: iv.Operations, Errors: iv.Errors,
			P50Ns: int64(iv.P50), P99Ns: int64(iv.P99), MaxNs: int64(iv.Max),
		})
	}
	if t.variant.Settings.Cluster.Topology != cluster.External && !t.after.at.IsZero() {
		t.UptimeS = t.after.at.Sub(t.Started).Seconds()
	}
	t.Processes, t.Counters = t.after.since(t.before)
	t.Stages = stagesBetween(t.before.stages, t.after.stages, t.maxStageDuration(rec))
	if t.injector != nil {
		t.injector.record(&t.Trial)
	}
	measureDowntime(&t.Trial, rec)
	t.includeOverrun(rec)
}

// includeOverrun lets the maximum latency cover the operations that a closed loop had in flight at the end of its
// window. Otherwise a stall that outlasts the window would show in no latency.
func (t *trial) includeOverrun(rec *load.Recording) {
	for kind, overrun := range rec.MaxOverrun {
		for _, name := range []string{load.Kind(kind).String(), "all"} {
			if l, ok := t.Response[name]; ok && int64(overrun) > l.MaxNs {
				l.MaxNs = int64(overrun)
				t.Response[name] = l
				t.Service[name] = l
			}
		}
	}
}

// maxStageDuration returns the longest duration that counts in the nodes' histograms; 0 for no limit.
//
// A follower outside the quorum may still be receiving an entry when its cluster is suspended between two slices. Its
// clock runs on, so that step seems to last as long as the slices of all other clusters. No operation of the load spans
// a suspension, and a step that outlasts the slowest operation can't be a part of any.
func (t *trial) maxStageDuration(rec *load.Recording) time.Duration {
	if !t.suspended {
		return 0
	}
	return time.Duration(rec.ServiceAll().Max())
}

// decideOutcome sets the outcome of an evaluated trial, and writes its histograms. It reads
// acknowledged writes back even if the trial failed: such trials are the most likely to lose writes.
func (t *trial) decideOutcome(ctx context.Context, rec *load.Recording) error {
	// Planned events may interrupt the service until after the window.
	if t.Operations == 0 || t.isStalled() && t.injector == nil {
		t.Downgrade(results.OutcomeFailed, t.describeFailure(ctx, rec))
	} else {
		if t.Kind == results.TrialMeasured {
			t.Hlog = fmt.Sprintf("%s-b%d.hlog", t.Variant, t.Repetition)
			if err := t.runner.Dir.CreateFile(t.Hlog, rec.WriteHlog); err != nil {
				return err
			}
		}
		t.audit(rec)
	}
	return t.verify(ctx, rec)
}

// isStalled reports whether the service stopped answering or fell behind: half of the clients wait for an
// answer, or more than 1 % of the operations have none. Fewer count as failed operations.
func (t *trial) isStalled() bool {
	l, unanswered := &t.variant.Settings.Load, t.Unfinished
	return unanswered > 0 && (2*unanswered >= uint64(l.Clients) || 100*unanswered > t.Operations)
}

func formatUnfinished(operations uint64) string {
	return fmt.Sprintf("%s had no answer %v after the window", results.Plural(int(operations), "operation"), backlogTimeout)
}

// describeFailure explains why a variant failed in a window, as far as is known.
func (t *trial) describeFailure(ctx context.Context, rec *load.Recording) string {
	problem, rate := formatUnfinished(rec.Unfinished), t.variant.Settings.Load.Rate
	switch {
	case rec.Operations+rec.WarmupOperations == 0, rec.Operations == 0 && rate == 0:
		problem = "no operation was acknowledged"
	case rate > 0: // the window may have had answers only to operations from before
		problem = fmt.Sprintf("%s cannot keep up with %s operations per second: %s",
			results.Plural(t.variant.Settings.Load.Clients, "client"), experiment.FormatNumber(rate), problem)
		if advice := t.clientLimitAdvice(); advice != "" {
			problem += "; " + advice
		}
	}
	if rec.Errors > 0 {
		var codes []string
		for _, code := range slices.Sorted(maps.Keys(rec.ErrorsByCode)) {
			codes = append(codes, fmt.Sprintf("%s %d", code, rec.ErrorsByCode[code]))
		}
		problem += " (" + strings.Join(codes, ", ") + "): " + rec.FirstError
	}
	return t.appendNodeProblem(ctx, problem)
}

// appendNodeProblem adds to a problem what a node says of itself.
func (t *trial) appendNodeProblem(ctx context.Context, problem string) string {
	for _, n := range t.nodes.Nodes() {
		if t.observe == nil {
			break
		}
		if seen, err := t.observe(ctx, n); err == nil && seen.Problem != "" {
			return problem + ": " + seen.Problem
		}
	}
	return problem
}
