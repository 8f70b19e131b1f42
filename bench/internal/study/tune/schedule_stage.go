package tune

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study/tune/search"
)

// sloPenalty is the weight of a latency above the SLO in a score: exceeding the limit by 1% costs as
// much as 10% of the throughput. Unlike a cutoff, it leads the search toward the limit, and one noisy
// percentile does not exclude a configuration.
const sloPenalty = 10

// Measure implements search.Measurer.
func (s *schedule) Measure(ctx context.Context, stage search.Stage) (search.Outcome, error) {
	began := time.Now()
	s.runner.Notify(s.describeStage(&stage))
	trials, err := s.measureStage(ctx, &stage)
	if err != nil {
		return search.Outcome{}, err
	}

	// Whatever the clusters took beyond their measurement is overhead, including slices that ran over.
	outcome := search.Outcome{Elapsed: time.Since(began)}
	outcome.Overhead = max(0, outcome.Elapsed-time.Duration(len(trials))*stage.Measurement)
	for i := range trials {
		outcome.Measurements = append(outcome.Measurements, s.score(&trials[i]))
	}
	if stage.Kind == search.Confirm {
		s.confirm(stage.Configs, trials, outcome.Measurements)
		s.runner.Run.Experiment.DurationS = stage.Measurement.Seconds()
	}

	recorded := results.TuningStage{Kind: string(stage.Kind), ElapsedS: outcome.Elapsed.Seconds()}
	for i, m := range outcome.Measurements {
		cluster := results.TuningCluster{Changes: s.space.Name(stage.Configs[i])}
		if m.Failure != nil {
			cluster.Problem = m.Failure.Error()
		} else {
			cluster.Value, _ = s.metric.Value(&trials[i])
		}
		recorded.Clusters = append(recorded.Clusters, cluster)
	}
	s.record.Stages = append(s.record.Stages, recorded)
	return outcome, s.runner.Save()
}

// describeStage returns the progress line that announces a stage.
func (s *schedule) describeStage(stage *search.Stage) string {
	action := map[search.StageKind]string{
		search.Screen:  "screening changes",
		search.Mix:     "combining the promising changes",
		search.Race:    "racing the best configurations",
		search.Prune:   "removing changes that don't help",
		search.Confirm: "confirming the result",
	}[stage.Kind]
	return fmt.Sprintf("stage %d: %s on %d clusters; %v left", len(s.record.Stages)+1, action, len(stage.Configs),
		max(0, time.Until(s.deadline)).Round(time.Second))
}

// measureStage measures each configuration of a stage once, and returns the trials in the same order.
func (s *schedule) measureStage(ctx context.Context, stage *search.Stage) ([]results.Trial, error) {
	seed := s.runner.Run.Seed + uint64(s.clusters)
	whole := lab.Batch{Jobs: s.newJobs(stage), Window: stage.Measurement, Slicing: s.slicing, Policy: s.policy, Seed: seed}
	var trials []results.Trial
	for _, b := range s.runner.Planner.Split(whole) {
		b.Position = len(trials)
		b.Report = s.reporter(len(b.Jobs), len(trials), len(stage.Configs))
		measured, err := s.runner.Lab.Measure(ctx, b)
		if err != nil {
			return nil, err
		}
		trials = append(trials, measured...)
	}
	return trials, nil
}

// newJobs returns a job for each configuration of a stage. Their variants follow the starting
// configuration, from which they take their warm-up.
func (s *schedule) newJobs(stage *search.Stage) []lab.Job {
	kind := results.TrialTuning
	if stage.Kind == search.Confirm {
		kind = results.TrialMeasured
	}
	var jobs []lab.Job
	for _, config := range stage.Configs {
		// The ID appears in the names of files, which start with the ID of the recorded variant.
		id := results.TunedID
		if isStart(config) {
			id = results.StartID
		}
		s.clusters++
		variant := s.space.Variant(config, fmt.Sprint(id, "-c", s.clusters))
		jobs = append(jobs, lab.Job{Variant: &variant, Kind: kind, Repetition: 1})
	}
	return jobs
}

func isStart(config search.Config) bool { return slices.Max(config) == 0 }

// score turns a trial into a measurement. A load generator that was late only inflates the latency, so
// such a trial counts.
func (s *schedule) score(trial *results.Trial) search.Measurement {
	value, known := s.metric.Value(trial)
	failed := trial.Failed() + trial.ShortSliceErrors
	var problem string
	switch {
	case len(trial.Violations) > 0:
		problem = "consistency violation: " + trial.Violations[0]
	case trial.Outcome == results.OutcomeFailed, trial.Outcome == results.OutcomeInvalid:
		problem = trial.Problem
	case trial.LeftFollowerBehind():
		problem = trial.Warnings.String()
	case failed > 0:
		problem = fmt.Sprintf("%s failed (%s)", humanize.Plural(int(failed), "operation"), trial.Warnings)
	case !known || value <= 0:
		problem = "it has no value for " + s.metric.Name
	case !s.metric.HigherIsBetter:
		return search.Measurement{Score: -math.Log(value)}
	default:
		return search.Measurement{Score: math.Log(value) - sloPenalty*s.sloExcess(*trial)}
	}
	return search.Measurement{Failure: errors.New(problem), Unsafe: len(trial.Violations) > 0}
}

// sloExcess returns the logarithm of the factor by which the median of the trials exceeds the latency
// limit, or 0 if it does not.
func (s *schedule) sloExcess(trials ...results.Trial) float64 {
	slo := s.record.SLO
	if slo == nil || len(trials) == 0 {
		return 0
	}
	return max(0, math.Log(stats.UpperMedian(s.sloLatencies(trials))/float64(slo.LimitNs)))
}

// sloLatencies returns the percentile of each trial that the SLO limits, in nanoseconds.
func (s *schedule) sloLatencies(trials []results.Trial) []float64 {
	var latencies []float64
	for i := range trials {
		latencies = append(latencies, s.record.SLO.Latency(trials[i].Response))
	}
	return latencies
}

// confirm keeps the trials of a confirmation. With an SLO, all clusters of a configuration get the
// penalty of their median, so that one that meets the SLO is compared by its throughput alone.
func (s *schedule) confirm(configs []search.Config, trials []results.Trial, measurements []search.Measurement) {
	var c confirmation
	for i, config := range configs {
		if isStart(config) {
			c.start = append(c.start, trials[i])
		} else {
			c.config = slices.Clone(config)
			c.tuned = append(c.tuned, trials[i])
		}
	}
	s.confirmations = append(s.confirmations, c)
	if s.record.SLO == nil {
		return
	}

	for i, config := range configs {
		excess := s.sloExcess(c.tuned...)
		if isStart(config) {
			excess = s.sloExcess(c.start...)
		}
		if value, _ := s.metric.Value(&trials[i]); measurements[i].Failure == nil {
			measurements[i].Score = math.Log(value) - sloPenalty*excess
		}
	}
}
