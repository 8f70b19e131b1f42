package runner

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/tune/search"
)

const (
	// sloPenalty is the weight of a latency above the SLO in a score: exceeding the limit by 1% costs
	// as much as 10% of the throughput. Unlike a cutoff, it leads the search toward the limit, and one
	// noisy percentile does not exclude a configuration.
	sloPenalty = 10
	// minTuningRounds replaces minShortRounds. A search meets clusters whose slices last seconds.
	minTuningRounds = 2
	// From minSlowLatency on, a short slice holds fewer response times, so that one slow cluster cannot
	// use up the budget. It still holds more than the long slices of such a cluster do.
	minSlowLatency     = 150 * time.Millisecond
	slowSkipLatencies  = 1
	slowSliceLatencies = 3
)

// tuningStage holds what the runner of one stage of a search needs to end on time.
type tuningStage struct {
	end            time.Time
	minMeasurement time.Duration
}

// newStageRunner returns a runner with a variant for each configuration. They follow the starting
// configuration, from which they take their warm-up. Its run is not written to the directory.
func (t *tuner) newStageRunner(configs []search.Config) *runner {
	opts := t.Options
	opts.Experiment = new(*t.Experiment)
	opts.Matrix = &experiment.Matrix{Variants: slices.Clone(t.Matrix.Variants)}
	opts.Seed += uint64(t.clusters)
	for _, config := range configs {
		// The ID appears in the names of files, which start with the ID of the recorded variant.
		id := results.TunedID
		if isStart(config) {
			id = results.StartID
		}
		t.clusters++
		opts.Matrix.Variants = append(opts.Matrix.Variants, t.space.Variant(config, fmt.Sprint(id, "-c", t.clusters)))
	}
	if t.Progress != nil {
		opts.Progress = func(p *Progress) {
			p.Remaining = max(0, time.Until(t.deadline))
			t.Progress(p)
		}
	}

	r := newRunner(opts)
	r.findings = t.findings
	r.stage = &tuningStage{minMeasurement: t.minMeasurement}
	r.usesShortSlices = slices.Repeat([]bool{t.hasShortSlices}, len(opts.Matrix.Variants))
	r.run.Environment = t.run.Environment
	r.run.TrialsPlanned = len(configs)
	for _, v := range opts.Matrix.Variants {
		r.run.Variants = append(r.run.Variants, v.Variant)
	}
	return r
}

func isStart(config search.Config) bool { return slices.Max(config) == 0 }

// adoptFindings adds to the run what the runner of a stage has found out about the target.
func (t *tuner) adoptFindings(r *runner) {
	for _, warning := range r.run.Warnings {
		t.warnOnce(warning)
	}
	for _, note := range r.run.ServerNotes {
		if !slices.Contains(t.run.ServerNotes, note) {
			t.run.ServerNotes = append(t.run.ServerNotes, note)
		}
	}
	for _, v := range r.run.Variants {
		start := &t.run.Variants[0]
		start.WarmupIncomplete = start.WarmupIncomplete || v.WarmupIncomplete
		if len(v.Params) == 0 && v.ServerEnv != nil {
			start.ServerEnv = v.ServerEnv
		}
	}
	t.run.Environment = r.run.Environment // with the version of the store
	t.idleServerCPU += r.idleServerCPU
}

// Measure implements search.Measurer.
func (t *tuner) Measure(ctx context.Context, stage search.Stage) (search.Outcome, error) {
	began := time.Now()
	t.Notify(t.describeStage(&stage))
	r := t.newStageRunner(stage.Configs)
	r.stage.end = began.Add(stage.Duration)
	r.Experiment.Measure.Duration = stage.Measurement
	trials, err := r.measureStage(ctx, stage.Kind)
	t.adoptFindings(r)
	if err != nil {
		return search.Outcome{}, err
	}

	// Whatever the clusters took beyond their measurement is overhead, including slices that ran over.
	outcome := search.Outcome{Elapsed: time.Since(began)}
	outcome.Overhead = max(0, outcome.Elapsed-time.Duration(len(trials))*r.Experiment.Measure.Duration)
	for i := range trials {
		outcome.Measurements = append(outcome.Measurements, t.score(&trials[i]))
	}
	if stage.Kind == search.Confirm {
		t.confirm(stage.Configs, trials, outcome.Measurements)
		t.run.Experiment.DurationS = r.Experiment.Measure.Duration.Seconds()
	}

	recorded := results.TuningStage{Kind: string(stage.Kind), ElapsedS: outcome.Elapsed.Seconds()}
	for i, m := range outcome.Measurements {
		cluster := results.TuningCluster{Changes: t.space.Name(stage.Configs[i])}
		if m.Failure != nil {
			cluster.Problem = m.Failure.Error()
		} else {
			cluster.Value, _ = t.metric.Value(&trials[i])
		}
		recorded.Clusters = append(recorded.Clusters, cluster)
	}
	t.record.Stages = append(t.record.Stages, recorded)
	return outcome, t.Dir.WriteRun(t.run)
}

// measureStage measures each variant of a stage once, and returns the trials in the same order.
func (r *runner) measureStage(ctx context.Context, kind search.StageKind) ([]results.Trial, error) {
	defer r.closeSpares(anySpare)
	trialKind := results.TrialTuning
	if kind == search.Confirm {
		trialKind = results.TrialMeasured
	}
	var jobs []job
	for i := 1; i < len(r.Matrix.Variants); i++ {
		jobs = append(jobs, job{variant: i, repetition: 1, kind: trialKind})
	}
	groups := slices.Collect(slices.Chunk(jobs, 1))
	if r.groupMemory > 0 {
		groups = splitIntoGroups(r.Matrix, jobs, r.groupMemory)
	}
	for _, group := range groups {
		if err := r.measureGroup(ctx, group); err != nil {
			return nil, err
		}
	}
	return r.run.Trials, nil
}

// fitStage shortens the measurement of a stage whose clusters took longer than expected to get ready.
func (r *runner) fitStage(clusters int) {
	if r.stage == nil || clusters == 0 {
		return
	}
	available := time.Until(r.stage.end)/time.Duration(clusters) - shortReadBackTime
	measure := &r.Experiment.Measure
	measure.Duration = min(measure.Duration, max(available, r.stage.minMeasurement))
}

// scheduleTuningRound is the scheduleShortRound of a search, which has no baseline. A slice takes time
// in proportion to its cluster's latency, so clusters that are far slower than the best get fewer.
func scheduleTuningRound(trials []*interleavedTrial, round int, random *rand.Rand) []*interleavedTrial {
	const minCompetitiveRatio = 0.5
	best := 0.0
	for _, t := range trials {
		if t.canRunSlice() {
			best = max(best, t.shortSliceRate())
		}
	}
	var schedule []*interleavedTrial
	for _, t := range trials {
		share := 1.0
		if round >= minTuningRounds && best > 0 {
			share = min(1, t.shortSliceRate()/best/minCompetitiveRatio)
		}
		if t.sliceCredit += share; t.sliceCredit >= 1 && t.canRunSlice() {
			t.sliceCredit--
			schedule = append(schedule, t)
		}
	}
	random.Shuffle(len(schedule), func(i, j int) { schedule[i], schedule[j] = schedule[j], schedule[i] })
	return schedule
}

// score turns a trial into a measurement. A load generator that was late only inflates the latency, so
// such a trial counts.
func (t *tuner) score(trial *results.Trial) search.Measurement {
	value, known := t.metric.Value(trial)
	failed := trial.Failed() + trial.ShortSliceErrors
	var problem string
	switch {
	case len(trial.Violations) > 0:
		problem = "consistency violation: " + trial.Violations[0]
	case trial.Outcome == results.OutcomeFailed, trial.Outcome == results.OutcomeInvalid:
		problem = trial.Problem
	case failed > 0:
		problem = fmt.Sprintf("%s failed (%s)", humanize.Plural(int(failed), "operation"), trial.Warning)
	case !known || value <= 0:
		problem = "it has no value for " + t.metric.Name
	case !t.metric.HigherIsBetter:
		return search.Measurement{Score: -math.Log(value)}
	default:
		return search.Measurement{Score: math.Log(value) - sloPenalty*t.sloExcess(*trial)}
	}
	return search.Measurement{Failure: errors.New(problem), Unsafe: len(trial.Violations) > 0}
}

// sloExcess returns the logarithm of the factor by which the median of the trials exceeds the latency
// limit, or 0 if it does not.
func (t *tuner) sloExcess(trials ...results.Trial) float64 {
	slo := t.record.SLO
	if slo == nil || len(trials) == 0 {
		return 0
	}
	return max(0, math.Log(median(t.sloLatencies(trials))/float64(slo.LimitNs)))
}

// sloLatencies returns the percentile of each trial that the SLO limits, in nanoseconds.
func (t *tuner) sloLatencies(trials []results.Trial) []float64 {
	var latencies []float64
	for i := range trials {
		latencies = append(latencies, t.record.SLO.Latency(trials[i].Response))
	}
	return latencies
}

// confirm keeps the trials of a confirmation. With an SLO, all clusters of a configuration get the
// penalty of their median, so that one that meets the SLO is compared by its throughput alone.
func (t *tuner) confirm(configs []search.Config, trials []results.Trial, measurements []search.Measurement) {
	var c confirmation
	for i, config := range configs {
		if isStart(config) {
			c.start = append(c.start, trials[i])
		} else {
			c.config = slices.Clone(config)
			c.tuned = append(c.tuned, trials[i])
		}
	}
	t.confirmations = append(t.confirmations, c)
	if t.record.SLO == nil {
		return
	}

	for i, config := range configs {
		excess := t.sloExcess(c.tuned...)
		if isStart(config) {
			excess = t.sloExcess(c.start...)
		}
		if value, _ := t.metric.Value(&trials[i]); measurements[i].Failure == nil {
			measurements[i].Score = math.Log(value) - sloPenalty*excess
		}
	}
}
