package runner

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/kube"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/remote"
	"raftlab/bench/internal/results"
	"raftlab/internal/process"
	"raftlab/kv/setting"
	"raftlab/transport/auth"
)

// Options configure a run.
type Options struct {
	Experiment *experiment.Experiment
	Matrix     *experiment.Matrix
	Dir        *results.RunDir
	ID         string
	Command    []string
	Seed       uint64
	Build      process.Build
	// ServerBin is the raftkv of topology processes, unless a variant names another. ServerInfo
	// describes its build.
	ServerBin, ServerInfo string
	// SelfBin is the raftbench binary, which also serves the ceilings of topology processes.
	SelfBin string
	// Endpoints and Certificate connect to an external cluster; a nil certificate means plain text.
	Endpoints   []string
	Certificate *auth.Certificate
	// Space limits what the run writes to Endpoints. Runs of one command share it. With nil the run has its own.
	Space *SpaceBudget
	// Generator is the address of a `raftbench generator` that makes the load; "" for this process.
	Generator string
	// Pods starts the nodes and the generator of topology kubernetes.
	Pods *kube.Pods
	// NoProfiles skips the profile block.
	NoProfiles bool
	// Verify records the histories of some keys in each trial and checks them for linearizability.
	Verify bool
	// SLO, if not nil, makes the run search the highest rate that meets it, instead of
	// measuring blocks.
	SLO *results.SLO
	// MaxRegression is the largest loss that the run's gate accepts; 0 without a gate. A gate ends the run as
	// soon as it is decided, see stats.InterimAnalyses.
	MaxRegression float64
	// Progress, if not nil, is called at the start of each trial and after each interval. Calls do not
	// overlap; a slow one delays the run.
	Progress func(*Progress)
	// Notify, if not nil, receives what the user has to know even if the run never gets to a report, such as the prefix
	// of its keys. Calls don't overlap with each other or with those of Progress.
	Notify func(string)
}

// Progress reports how far a run is.
type Progress struct {
	First, Last, Trials int // the trials under way, from 1: those side by side take turns
	Variant             *results.Variant
	Kind                string
	Rate                float64       // operations a second that a search tries; 0 for a closed loop
	Interval            load.Interval // the latest; zero at the start of a trial
	Errors              uint64        // of the trials under way
	Remaining           time.Duration // estimated time until the run ends
	// Keys is not nil while a trial loads or deletes its keys. Interval then counts keys.
	Keys *KeyProgress
}

// KeyProgress reports how far the loading or deletion of a trial's keys is.
type KeyProgress struct {
	Action      string // "loading" or "deleting"
	Done, Total int
	Elapsed     time.Duration
}

// runner is the state of Execute.
type runner struct {
	Options
	run *results.Run
	// groups are the jobs of the run in order. Those of one turn are measured side by side.
	groups [][]job
	// groupMemory is for the nodes of a turn; 0 if each variant has the machine for itself.
	groupMemory setting.Size
	// nodeMemory limits each node of the turn under way, unless it has a limit.
	nodeMemory      setting.Size
	plannedDuration time.Duration
	// retries counts the turns that were measured again.
	retries int
	// The turn under way began then, with so many trials, and had so many errors.
	groupStart    time.Time
	groupSize     int
	groupErrors   uint64
	idleServerCPU float64                   // CPU seconds of servers that waited for their turn
	loweredRate   float64                   // that a slow system can serve in an experiment for raftkv; 0 if unknown
	warmups       map[string]warmupEstimate // by warmupKey

	// Keys in an external cluster begin with the run's prefix and a number for each trial.
	keyPrefix      string
	dataSets       int
	pendingDeletes []*trial // whose keys could not be deleted yet
	retained       *trial   // whose keys the next trial may use
	lastExternal   *trial   // the latest trial in an external cluster

	// permanentErrors has the errors that no retry can fix, by the ID of their variant.
	permanentErrors map[string]string

	// failedStarts counts consecutive trials, of any variants, that failed to start.
	failedStarts int
}

// Execute runs all trials of an experiment and updates the run folder after each. If ctx ends, it
// drops the trials under way and returns the incomplete run with the context's error.
func Execute(ctx context.Context, o Options) (*results.Run, error) {
	defer o.Dir.Close()
	e := o.Experiment
	environment := remote.Environment(o.Build)
	r := &runner{Options: o, warmups: map[string]warmupEstimate{}}
	r.permanentErrors = map[string]string{}
	r.Space = cmp.Or(r.Space, &SpaceBudget{})
	if r.Notify == nil {
		r.Notify = func(string) {}
	}
	// Random, because two runs may share a seed. The run's ID makes the keys easy to find.
	r.keyPrefix = o.ID + rand.Text()[:6] + "-" // keys may be a part of a path
	_, r.plannedDuration = Estimate(o.Matrix, e.Measure, false, nil)
	if !o.needsSequentialTrials() {
		r.groupMemory = memoryForNodes(environment.MemoryBytes)
	}
	r.groups = schedule(o.Matrix, e.Measure.Repetitions, o.Seed, !o.NoProfiles && e.Measure.ProfileDuration > 0, r.groupMemory)
	r.run = &results.Run{
		Schema: results.Schema, ID: o.ID, Command: o.Command, Seed: o.Seed, Started: time.Now(),
		Experiment: results.ExperimentInfo{
			Name: e.Name, Question: e.Question, Source: e.Source, Axes: o.Matrix.Axes, GroupBy: slices.Clone(e.GroupBy),
			OneAtATime: e.OneAtATime, Interleaved: !o.needsSequentialTrials(), MaxRegression: o.MaxRegression, Metric: e.Metric, Margin: experiment.Margin,
			Repetitions: e.Measure.Repetitions, DurationS: e.Measure.Duration.Seconds(),
		},
		TrialsPlanned: len(slices.Concat(r.groups...)), Environment: environment, SLO: o.SLO,
		Skipped: slices.Clone(o.Matrix.Skipped), Trials: []results.Trial{},
	}
	if o.Pods != nil {
		var err error
		if r.run.Environment, err = podEnvironment(ctx, o.Pods); err != nil {
			return r.run, err
		}
	}
	here, _ := os.Getwd() // records of different machines are alike without it
	r.run.Environment.ServerBin, r.run.Environment.ServerInfo = strings.TrimPrefix(o.ServerBin, here+"/"), o.ServerInfo
	for _, v := range o.Matrix.Variants {
		r.run.Variants = append(r.run.Variants, v.Variant)
	}
	r.warn(auditReads(o.Matrix)...)
	r.warn(auditStart(r.run)...)
	if len(o.Endpoints) > 0 {
		r.warn("the cluster is not fresh: measurements share its data and any other load on it")
		r.announceKeys()
	}
	if o.Pods != nil && o.Pods.Colocated() {
		r.warn(o.Pods.ColocationWarning())
	}
	if err := r.Dir.WriteRun(r.run); err != nil {
		return r.run, err
	}
	passed := startCPUMonitor()
	err := r.runTrials(ctx)
	r.cleanUp(ctx)
	if o.Pods == nil {
		machine := passed()
		r.warn(machine.audit(len(o.Endpoints) > 0)...)
		r.run.BackgroundCPU = machine.backgroundFraction()
		if share := r.idleServerCPU / machine.total; share > maxBackgroundCPUFraction {
			r.warn(fmt.Sprintf("servers that waited for their turn used %.0f %% of the CPU time: compare fewer settings at a time", 100*share))
		}
	}
	r.run.Ended = time.Now()
	r.run.Complete = err == nil
	if written := r.Dir.WriteRun(r.run); err == nil { // a full disk has ended the run with the same error
		err = written
	}
	return r.run, err
}

func (r *runner) warn(warnings ...string) { r.run.Warnings = append(r.run.Warnings, warnings...) }

func (r *runner) runTrials(ctx context.Context) error {
	if r.SLO != nil {
		return r.searchRates(ctx)
	}
	for done := 0; done < len(r.groups); {
		before := len(r.run.Trials)
		err := r.measure(ctx, r.groups[done])
		if err == nil && r.discardForRetry(before) {
			err = r.measure(ctx, r.groups[done])
		}
		if err != nil {
			return err
		}
		done++
		r.adaptSchedule(done)
	}
	return nil
}

// maxRetries limits the turns that a run measures again.
const maxRetries = 2

// discardForRetry removes the usable trials of a turn that has to be repeated, and reports whether it has: a single stall of the
// machine is no reason to miss an answer. A lost write is.
func (r *runner) discardForRetry(before int) bool {
	valid := func(t results.Trial) bool {
		return t.Kind != results.TrialMeasured || t.Outcome != results.OutcomeInvalid && t.Outcome != results.OutcomeLate
	}
	trials := r.run.Trials[before:]
	lost := slices.ContainsFunc(trials, func(t results.Trial) bool { return len(t.Violations) > 0 })
	invalid := slices.DeleteFunc(slices.Clone(trials), valid)
	if lost || r.retries == maxRetries || len(invalid) == 0 {
		return false
	}
	r.retries++
	r.run.Trials = slices.Concat(r.run.Trials[:before], invalid)
	r.run.TrialsPlanned += len(r.run.Trials) - before
	return true
}

// keyProgressReporter returns a function that shows the progress of loading or deleting keys.
func (t *trial) keyProgressReporter(doing string, total int) func(load.Interval) {
	done := 0
	return func(iv load.Interval) {
		done += int(iv.Operations)
		t.runner.reportProgress(t.job, iv, &KeyProgress{Action: doing, Done: done, Total: total, Elapsed: iv.Offset + iv.Length})
	}
}

func (r *runner) reportInterval(j job, iv load.Interval) { r.reportProgress(j, iv, nil) }

func (r *runner) reportProgress(j job, iv load.Interval, keys *KeyProgress) {
	if r.Progress == nil {
		return
	}
	r.groupErrors += iv.Errors
	done := len(r.run.Trials)
	// Trials take as long as earlier ones, and the first as estimated.
	each := estimateTrial(&r.Matrix.Variants[j.variant], j.kind, r.Experiment.Measure)
	if done > 0 {
		each = r.groupStart.Sub(r.run.Started) / time.Duration(done)
	}
	r.Progress(&Progress{
		First: done + 1, Last: done + r.groupSize, Trials: r.run.TrialsPlanned, Variant: &r.run.Variants[j.variant],
		Kind: j.kind, Rate: j.rate, Interval: iv, Errors: r.groupErrors, Keys: keys,
		Remaining: max(0, each*time.Duration(r.run.TrialsPlanned-done)-time.Since(r.groupStart)),
	})
}
