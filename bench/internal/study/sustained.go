package study

import (
	"context"
	"fmt"
	"slices"
	"time"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
)

const (
	// MaxSustained is the number of variants that a sustained check runs at most.
	MaxSustained = 2
	// MinSustained is the shortest window of a sustained check.
	MinSustained = 2 * time.Second
	// minSharedWork is the fraction of its baseline's operations that a candidate must complete before a
	// storage limit, so that the two count as having reached the same one.
	minSharedWork = 0.8
)

// SustainByDefault returns the length of the sustained check for a study whose result is acted on
// without a second look. Such a run has a check unless the user has chosen otherwise, or it has events,
// which are timed for a window.
func (r *Runner) SustainByDefault() time.Duration {
	if measure := r.Experiment.Measure; measure.FixedSustain || r.Matrix.HasEvents() {
		return measure.Sustain
	}
	return experiment.DefaultSustain
}

// EstimateSustained returns the expected duration of each trial of a sustained check, before it is known
// which of the experiment's variants it runs.
func (r *Runner) EstimateSustained(length time.Duration, policy lab.Policy) []time.Duration {
	if length == 0 {
		return nil
	}
	variants := r.Matrix.Measured()
	return slices.Repeat([]time.Duration{r.sustainedCost(variants[0], length, policy)}, min(len(variants), MaxSustained))
}

func (r *Runner) sustainedCost(v *experiment.Variant, length time.Duration, policy lab.Policy) time.Duration {
	withWarmup := r.Planner.TrialTime(v, length/2, policy)
	return r.Planner.StartTime(lab.Job{Variant: v}) + max(withWarmup, length+lab.ProcessOverhead)
}

// Sustain measures and records the trials of a sustained check, unless its length is 0. It is the last
// step of a schedule. The jobs need only a variant. They are a baseline and its candidate, in that order,
// or else have rates of their own.
func (r *Runner) Sustain(ctx context.Context, length time.Duration, policy lab.Policy, jobs ...lab.Job) error {
	r.clock.profiles = nil
	r.clock.sustained = nil
	if length == 0 || len(jobs) == 0 {
		r.Expect(0)
		return nil
	}

	var names []string
	for i := range jobs {
		j := &jobs[i]
		j.Kind = results.TrialSustained
		names = append(names, r.Matrix.NameOf(j.Variant))
		r.Run.Sustained = append(r.Run.Sustained, j.Variant.ID)
		r.clock.sustained = append(r.clock.sustained, r.sustainedCost(j.Variant, length, policy))
	}
	r.Expect(0)
	r.Notify(fmt.Sprintf("sustained check: up to %v of load on %s", length, humanize.List(names)))

	b := lab.Batch{Jobs: jobs, Window: length, Slicing: lab.Sustained, Policy: policy}
	b.Window = r.Lab.MaxWindow(b)
	fit := storageFit{window: b.Window, limit: "the run may use only half of the store's free space"}
	if b.Window >= MinSustained {
		if err := r.Measure(ctx, b, fit.review); err != nil {
			return err
		}
	}
	switch {
	case fit.window < MinSustained:
		r.Run.Warnings.Add(results.WarnSustainedOmitted.New("limit", fit.limit))
	case fit.window < length:
		r.Run.Warnings.Add(results.WarnSustainedShortened.New("planned", length, "actual", fit.window, "limit", fit.limit))
	}
	return nil
}

// storageFit finds a window with which a sustained check stays within the storage limit.
type storageFit struct {
	window time.Duration
	limit  string // why it is not longer
	// baselineWork is the number of operations with which the first job has reached the limit, or 0.
	baselineWork float64
}

// review is the [Review] that starts all jobs over with a shorter window if one of them has neared a
// limit. A limit that only the candidate reaches is a result, as is any failure, and a shorter window
// would hide it.
func (f *storageFit) review(b lab.Batch, trials []results.Trial) *lab.Batch {
	hasFailed := func(t results.Trial) bool { return t.Outcome == results.OutcomeFailed || len(t.Violations) > 0 }
	i := slices.IndexFunc(trials, func(t results.Trial) bool { return t.OutOfStorage })
	if i < 0 || slices.ContainsFunc(trials, hasFailed) {
		return nil
	}
	stopped := &trials[i]
	work := countOperations(stopped.Timeline)
	if i == 0 {
		f.baselineWork = work
	}
	isShared := f.baselineWork > 0 && work >= minSharedWork*f.baselineWork
	if isCandidate := i > 0 && stopped.Rate == 0; isCandidate && !isShared {
		return nil
	}

	f.limit = stopped.Problem
	f.window = analysis.WithinStorage(min(stopped.LoadS, b.Window.Seconds()))
	if b.Window = f.window; b.Window < MinSustained {
		return nil
	}
	return &b
}

func countOperations(timeline []results.TimelinePoint) float64 {
	var operations, start float64
	for _, p := range timeline {
		operations += p.OpsPerS * (p.EndS - start)
		start = p.EndS
	}
	return operations
}

// Sustain runs the sustained check on the variants with the given IDs; see [Runner.Sustain].
func (r *Repetitions) Sustain(ctx context.Context, ids []string) error {
	policy := r.Policy
	var jobs []lab.Job
	for _, id := range ids {
		v := r.Runner.Matrix.Variant(id)
		jobs = append(jobs, lab.Job{Variant: v})
		// The memory limit is part of what has been compared.
		policy.StableMemory = policy.StableMemory || r.HasShortSlices(v)
	}
	return r.Runner.Sustain(ctx, r.Options.Sustain, policy, jobs...)
}
