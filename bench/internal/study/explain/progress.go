package explain

import (
	"math"
	"runtime"
	"time"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
)

// maxUnannouncedLength is how long the rest of a run may take without a word about it.
const maxUnannouncedLength = 2 * time.Minute

// announceLength tells the user if the rest of the run will take long, given the time that the baseline has taken.
// It assumes that each second of load takes as long in every trial, and that the comparison has a full shortlist.
func (s *screening) announceLength(baseline time.Duration, candidates [][]experiment.Change) {
	m, _ := s.load.Matrix.WithChanges(combineEach(candidates))
	confirming := float64(s.load.Experiment.Measure.Repetitions * (1 + maxConfirmed))
	if t := s.baseline; t.LoadS > 0 {
		longer := s.confirmingWindow() - t.WindowS
		if s.keys > 0 && t.OpsPerS > 0 {
			longer += float64(s.confirmingKeys()-s.keys) / t.OpsPerS
		}
		confirming *= 1 + longer/t.LoadS
	}
	trials := float64(len(m.Measured())-1) + confirming
	parallel := s.load.Planner.MaxSimulations(runtime.GOMAXPROCS(0))
	rest := time.Duration(float64(baseline) * trials / float64(parallel))
	if rest > maxUnannouncedLength {
		minutes := humanize.Plural(int(math.Round(rest.Minutes())), "minute")
		if s.isSteady() && s.load.Experiment.Measure.DurationRange.IsFixed() {
			minutes += ", or less if the gains are clear"
		}
		s.notify("the rest will take roughly " + minutes + s.shorteningAdvice())
	}
}

// confirmingWindow returns the expected window of the comparison in seconds, which the baseline may have cut short.
func (s *screening) confirmingWindow() float64 {
	measure := &s.load.Experiment.Measure
	if measure.DurationRange.IsFixed() || suitsBriefWindow(s.load) {
		return max(s.baseline.WindowS, measure.Duration.Seconds())
	}
	return s.baseline.WindowS
}

// shorteningAdvice names the flag that determines the largest part of a trial. It returns "" if that of the
// baseline did not get as far as its window.
func (s *screening) shorteningAdvice() string {
	const lower = "; to shorten it, lower "
	t := s.baseline
	hasGivenKeys := s.load.Matrix.Variants[0].Spec().Preload.HasGivenKeys
	warmup, window := t.LoadS-t.WindowS, s.confirmingWindow()
	switch {
	case t.Operations == 0:
		return ""
	case hasGivenKeys && float64(s.confirmingKeys()) > t.OpsPerS*(warmup+window): // each trial first writes them
		return lower + "--keys"
	case warmup > window:
		return lower + "--warmup from " + humanize.Seconds(warmup)
	}
	return lower + "--duration from " + humanize.Seconds(window)
}

// describeTrial says what the only trial of a change has shown: "batching=none: throughput -41% (one trial)".
func describeTrial(run *results.Run, v *results.Variant) string {
	return run.LabelOfChange(v.Key(run.Experiment.Axes...)) + ": " + describeEffect(run, v) + " (one trial)"
}

// describeEffect compares the only trial of a change with that of the baseline: "throughput -41%".
func describeEffect(run *results.Run, v *results.Variant) string {
	effect := describeSpeedups(analysis.New(run).Speedups(v.ID))
	if run.AvoidsElections(v) {
		effect += ", no election"
	}
	return effect
}

// describeSpeedups words a result of [analysis.Analyzer.Speedups]. It mentions the secondary one only if that
// is large enough to make a change promising.
func describeSpeedups(primary, secondary analysis.Speedup) string {
	switch {
	case primary.Factor == 0:
		return "did not handle the load"
	case math.IsInf(primary.Factor, 1), math.IsInf(secondary.Factor, 1):
		return "handled the load"
	case primary.Metric == "":
		return "no result"
	case secondary.Factor >= minTailSpeedup:
		return formatChange(primary) + ", " + formatChange(secondary)
	}
	return formatChange(primary)
}

// formatChange returns a metric with the change of its value: "p99 latency -72%".
func formatChange(s analysis.Speedup) string {
	ratio := stats.Estimate{Center: s.Factor, DirectionOnly: s.DirectionOnly}
	if results.Direction(s.Metric) != stats.HigherIsBetter {
		ratio.Center = 1 / s.Factor
	}
	return results.MetricByKey(s.Metric).Quantity + " " + phrase.Delta(ratio)
}
