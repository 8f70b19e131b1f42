package tune

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/tune/search"
	"raftlab/bench/internal/study/tune/space"
)

const (
	// maxStageClusters limits a stage. More clusters would each wait too long for their next slice.
	maxStageClusters = 16
	// minStageClusters is what package search requires. If fewer fit into memory, a stage is split.
	minStageClusters = 4

	// The shortest measurements of one cluster. A latency percentile needs more time than throughput.
	minThroughputMeasurement = 400 * time.Millisecond
	minSLOMeasurement        = time.Second
	minOpenLoopMeasurement   = 2 * time.Second
	// minTailOperations is the number of operations of an open loop that must exceed its percentile.
	minTailOperations = 3
)

// schedule lets package search choose the configurations, stage by stage, and measures each stage as
// one batch. The run's variants are the starting configuration and the best one, and its trials are
// those of the confirmation.
type schedule struct {
	runner *study.Runner
	space  *space.Space
	budget time.Duration
	record *results.Tuning
	metric *results.Metric

	options        experiment.Measure
	policy         lab.Policy
	slicing        lab.Slicing
	minMeasurement time.Duration

	deadline      time.Time
	clusters      int            // number of clusters so far
	confirmations []confirmation // in order
}

// confirmation holds the trials of a stage that measured one configuration beside the starting one.
type confirmation struct {
	config       search.Config
	start, tuned []results.Trial
}

// Schedule implements study.Study. It searches for the best configuration by the experiment's metric,
// which must be throughput or a latency percentile, and confirms it on fresh clusters. The runner's
// matrix must be that of t.Space.
func (t Study) Schedule(runner *study.Runner) study.Schedule {
	e := runner.Experiment
	s := &schedule{
		runner: runner,
		space:  t.Space,
		budget: t.Budget,
		metric: results.MetricByKey(e.Metric),
		// A search may well try several values in a row that do not work.
		policy:         lab.Policy{StableMemory: true, SharedWarmup: true, ToleratesFailedStarts: true},
		minMeasurement: minThroughputMeasurement,
		record: &results.Tuning{
			Verdict:    results.TuningUnconfirmed,
			Changes:    []results.SettingChange{},
			SLO:        t.SLO,
			BudgetS:    t.Budget.Seconds(),
			Guarantees: t.Space.Guarantees,
			Stages:     []results.TuningStage{},
		},
	}
	for _, axis := range t.Space.Axes {
		s.record.Searched = append(s.record.Searched, results.SearchedSetting{Name: axis.Key, Values: axis.Values})
	}
	runner.Run.Tuning = s.record
	s.slicing = s.chooseSlicing()

	switch rate := s.start().Settings.Load.Rate; {
	case rate > 0:
		s.minMeasurement = openLoopMeasurement(rate, s.metric.Quantile)
	case t.SLO != nil:
		s.minMeasurement = minSLOMeasurement
	}
	if e.Measure.FixedDuration {
		s.minMeasurement = e.Measure.Duration
	}
	s.options = e.Measure
	s.options.Repetitions = stats.MinRepetitions
	s.options.Sustain = runner.SustainByDefault()
	return s
}

// start returns the starting configuration.
func (s *schedule) start() *experiment.Variant { return &s.runner.Matrix.Variants[0] }

func (s *schedule) chooseSlicing() lab.Slicing {
	// Short slices give no latencies.
	allowsShort := s.record.SLO == nil && s.runner.Experiment.Measure.Slices != experiment.LongSlices
	switch {
	case !s.runner.Planner.CanInterleave(), s.runner.Planner.RunsAlone(s.start(), s.policy):
		return lab.Whole
	case allowsShort && lab.SupportsShortSlices(&s.start().Settings):
		return lab.Racing
	case lab.StartsStore(s.start()):
		return lab.Medium
	}
	return lab.Long
}

// openLoopMeasurement returns the shortest time in which an open loop can measure a quantile. Lower
// quantiles get as much time as the p99, and the maximum as much as the p99.9.
func openLoopMeasurement(rate, quantile float64) time.Duration {
	operations := math.Round(minTailOperations / (1 - min(max(quantile, 0.99), 0.999)))
	return max(minOpenLoopMeasurement, time.Duration(operations/rate*float64(time.Second)))
}

// Plan implements study.Schedule. The search keeps to its budget, so the plan has no batches. All
// configurations share the calibration of the starting one.
func (s *schedule) Plan() study.Plan {
	jobs := []lab.Job{{Variant: s.start()}}
	start := lab.Batch{Jobs: jobs, Window: s.minMeasurement, Slicing: s.slicing, Policy: s.policy}
	return study.Plan{Options: s.options, Calibration: start, Interleaved: s.slicing != lab.Whole}
}

// Run implements study.Schedule. If ctx is done or the search cannot continue, it still records what
// is known so far.
func (s *schedule) Run(ctx context.Context) error {
	s.deadline = s.runner.Run.Started.Add(s.budget)
	result, err := s.search(ctx)
	err = cmp.Or(ctx.Err(), err)
	if result.Verdict != search.Unconfirmed && result.Verdict != "" {
		err = nil // an interrupt after the confirmation changes nothing
	}
	if err := cmp.Or(err, s.recordResult(&result)); err != nil {
		return err
	}
	return s.sustain(ctx, result.Candidate)
}

// sustain checks a candidate whose confirmation is complete, and withdraws its gain if that is
// contradicted or in doubt. It takes no time from the budget.
func (s *schedule) sustain(ctx context.Context, candidate search.Config) error {
	if !hasCandidate(s.record) {
		return nil
	}
	tuned := s.space.Variant(candidate, results.TunedID)
	err := s.runner.Sustain(ctx, s.options.Sustain, s.policy, lab.Job{Variant: s.start()}, lab.Job{Variant: &tuned})
	switch summary := s.runner.Summarize(); {
	case s.record.Verdict != results.TuningImproved:
	case summary.Contradiction() != nil:
		s.record.Verdict = results.TuningContradicted
	case doubt(s.runner.Run, &summary) != nil:
		s.record.Verdict = results.TuningInDoubt
	}
	return err
}

// search spends what calibration has left of the budget on the search.
func (s *schedule) search(ctx context.Context) (search.Result, error) {
	configs := search.Space{
		Valid: func(config search.Config) bool { return s.space.Valid(config) },
		Hints: []search.Config{s.space.Defaults()},
	}
	for _, axis := range s.space.Axes {
		configs.Settings = append(configs.Settings, search.Setting{Name: axis.Key, Values: axis.Values})
	}

	planner := s.runner.Planner
	maxClusters := maxStageClusters
	startTime := planner.StartTime(lab.Job{Variant: s.start()})
	if s.slicing != lab.Whole { // the clusters of a stage are started together, and share the memory
		maxClusters = min(max(planner.MaxClusters(s.start()), minStageClusters), maxStageClusters)
		startTime /= time.Duration(maxClusters)
	}

	result, err := search.Search(ctx, configs, search.Options{
		Budget:          max(time.Until(s.deadline), time.Nanosecond),
		Seed:            s.runner.Run.Seed,
		MaxClusters:     maxClusters,
		ClusterOverhead: startTime + planner.TrialTime(s.start(), 0, s.policy),
		MinMeasurement:  s.minMeasurement,
	}, s)
	if tooShort, ok := errors.AsType[*search.BudgetError](err); ok {
		// The user's budget also includes the time before the search.
		tooShort.Budget = s.budget
		tooShort.Needed = (tooShort.Needed + time.Since(s.runner.Run.Started)).Truncate(time.Second) + time.Second
		err = &results.UsageError{Err: tooShort}
	}
	return result, err
}

// reporter returns the Report function for a batch with the given number of jobs, which follows done
// of the planned trials of its stage.
func (s *schedule) reporter(jobs, done, planned int) func(lab.Activity) {
	return s.runner.Reporter(jobs, func() study.Status {
		return study.Status{Done: done, Planned: planned, Remaining: max(0, time.Until(s.deadline))}
	})
}
