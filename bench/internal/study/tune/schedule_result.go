package tune

import (
	"fmt"
	"io"
	"math"
	"slices"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study/tune/search"
)

// recordResult adds the result of the search to the run, and writes the experiment that checks it.
func (s *schedule) recordResult(result *search.Result) error {
	record := s.record
	switch result.Verdict {
	case search.Improved:
		record.Verdict = results.TuningImproved
	case search.NothingBetter:
		record.Verdict = results.TuningNothingBetter
	case search.Unconfirmed:
	}
	record.Changes = s.space.Changes(result.Candidate)
	for i, change := range record.Changes {
		isSame := func(c search.Change) bool { return s.space.Axes[c.Setting].Key == change.Name }
		record.Changes[i].Doubtful = slices.ContainsFunc(result.Doubtful, isSame)
	}
	for _, setting := range result.Suspects {
		record.Suspects = append(record.Suspects, s.space.Axes[setting].Key)
	}
	record.Ratio = result.Gain
	record.BestPlausibleRatio = result.MaxGain
	if !s.metric.HigherIsBetter { // the search maximizes the reciprocal
		record.Ratio.Center = reciprocal(result.Gain.Center)
		record.Ratio.Lo = reciprocal(result.Gain.Hi)
		record.Ratio.Hi = reciprocal(result.Gain.Lo)
		record.BestPlausibleRatio = reciprocal(result.MaxGain)
	}
	for _, change := range result.Untested {
		axis := s.space.Axes[change.Setting]
		record.Untested = append(record.Untested, axis.Key+"="+axis.Values[change.Value])
	}
	for _, failure := range result.Failures {
		excluded := results.TuningCluster{Changes: s.space.Name(failure.Config), Problem: failure.Err.Error()}
		record.Excluded = append(record.Excluded, excluded)
	}

	s.recordConfirmation(result.Candidate)
	if len(record.Changes) == 0 {
		return nil
	}
	write := func(w io.Writer) error { return s.space.WriteCheck(w, result.Candidate) }
	return s.runner.Dir.CreateFile(results.CheckFile, write)
}

// reciprocal returns 1/x, or 0 for an x of 0, which means that there is no value.
func reciprocal(x float64) float64 {
	if x == 0 {
		return 0
	}
	return 1 / x
}

// recordConfirmation makes the best configuration a variant of the run, and the clusters that
// confirmed it its trials.
func (s *schedule) recordConfirmation(best search.Config) {
	run := s.runner.Run
	var start, tuned []results.Trial
	for _, c := range s.confirmations {
		if slices.Equal(c.config, best) {
			start = append(start, c.start...)
			tuned = append(tuned, c.tuned...)
		}
	}
	addTrials := func(id string, trials []results.Trial) (values []float64) {
		for i, trial := range trials {
			trial.Variant = id
			trial.Repetition = i + 1
			run.Trials = append(run.Trials, trial)
			value, _ := s.metric.Value(&trial)
			values = append(values, value)
		}
		return values
	}
	before := addTrials(results.StartID, start)
	after := addTrials(results.TunedID, tuned)
	run.TrialsCompleted = len(run.Trials)
	run.TrialsPlanned = len(run.Trials)
	run.Experiment.Repetitions = max(len(start), len(tuned))

	if s.record.SLO != nil && s.record.Ratio.HasInterval() {
		// The gain of the search includes the penalties for missing the SLO.
		s.record.Ratio = stats.PairedRatio(after, before, stats.Confidence)
		s.applySLO(best, start, tuned)
	}
	if len(s.record.Changes) == 0 {
		return
	}
	run.Variants = append(run.Variants, s.space.Variant(best, results.TunedID).Variant)
	run.Variants[0].Params = map[string]string{}
	for _, change := range s.record.Changes {
		run.Experiment.Axes = append(run.Experiment.Axes, change.Name)
		run.Variants[0].Params[change.Name] = change.From
	}
}

// applySLO makes the SLO, which the search treats as a penalty, a condition of the result. The penalty
// is an estimate without an interval, so it cannot confirm a configuration. One that meets the SLO is
// advised if it is significantly faster, or if the start misses the SLO with a significantly higher latency.
func (s *schedule) applySLO(best search.Config, start, tuned []results.Trial) {
	record := s.record
	record.StartMissesSLO = s.sloExcess(start...) > 0
	excess := s.sloExcess(tuned...)
	if excess > 0 {
		latency := humanize.Latency(float64(record.SLO.LimitNs) * math.Exp(excess))
		record.Verdict = results.TuningNothingBetter
		record.Excluded = append(record.Excluded, results.TuningCluster{
			Changes: s.space.Name(best),
			Problem: fmt.Sprintf("it misses the SLO %s with %s", record.SLO, latency),
		})
		return
	}

	latencyRatio := stats.PairedRatio(s.sloLatencies(tuned), s.sloLatencies(start), stats.Confidence)
	switch {
	case record.StartMissesSLO && latencyRatio.HasInterval() && latencyRatio.Hi < 1:
		record.Verdict = results.TuningImproved
		record.BestPlausibleRatio = 0
	case record.Ratio.Lo <= 1:
		record.Verdict = results.TuningNothingBetter
	}
}
