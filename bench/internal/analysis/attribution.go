package analysis

import (
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// Attribution explains the difference between two variants by the stage of a write that
// contributes the largest part of it.
type Attribution struct {
	// Slower is the ID of the slower variant.
	Slower string `json:"slower"`
	// Faster is the ID of the faster variant.
	Faster string `json:"faster"`
	// ExtraLatency is how much longer a write takes with Slower on average, in nanoseconds.
	ExtraLatency stats.Estimate `json:"extra_latency_ns"`
	// Stage is the stage with the largest significant increase.
	Stage Stage `json:"stage"`
	// Fraction is the part of ExtraLatency that is spent in Stage.
	Fraction float64 `json:"fraction"`
	// Step is the step within StageCommit that accounts for over half of its increase, if any.
	Step Stage `json:"step,omitempty"`
}

// attribute explains the best variant's lead over the baseline. If the baseline is the best, it
// explains the baseline's lead over the worst variant. It returns nil if there is no explanation.
func (a *Analyzer) attribute(r *Result) *Attribution {
	// Averages over a window cannot explain a single event, and with bytes/s the writes differ in
	// size.
	if r.Metric != results.MetricThroughput && !results.IsLatency(r.Metric) {
		return nil
	}
	if r.Best != r.Baseline {
		return a.attributeDifference(a.samples[r.Best], a.samples[r.Baseline])
	}
	worst := slices.IndexFunc(r.Comparisons, func(c Comparison) bool { return c.Verdict == stats.Worse })
	if worst < 0 {
		return nil
	}
	return a.attributeDifference(a.samples[r.Best], a.samples[r.Comparisons[worst].Variant])
}

// attributeDifference finds the stage in which the slower variant loses the most time. It returns
// nil unless its writes are significantly slower and that stage accounts for a tenth of it or more.
func (a *Analyzer) attributeDifference(faster, slower *Samples) *Attribution {
	extra := stats.PairedDifference(slower.values[metricWriteLatency], faster.values[metricWriteLatency], confidence)
	if !extra.HasInterval() || extra.Lo <= 0 {
		return nil
	}
	stage, increase := largestIncrease(faster, slower, slices.Concat(CustomStages(a.Run), writeStages))
	if stage == "" || increase < 0.1*extra.Center {
		return nil
	}

	attribution := &Attribution{
		Slower:       slower.Variant.ID,
		Faster:       faster.Variant.ID,
		ExtraLatency: extra,
		Stage:        stage,
		Fraction:     increase / extra.Center,
	}
	if stage == StageCommit {
		if step, stepIncrease := largestIncrease(faster, slower, commitSteps); stepIncrease > increase/2 {
			attribution.Step = step
		}
	}
	return attribution
}

// largestIncrease returns the stage whose mean increases the most from faster to slower, and that
// increase in nanoseconds. It considers only increases that are significant after a Bonferroni
// correction, and returns "" if there are none.
func largestIncrease(faster, slower *Samples, stages []Stage) (largest Stage, ns float64) {
	level := 1 - (1-confidence)/float64(len(stages))
	for _, stage := range stages {
		increase := stats.PairedDifference(slower.values[stage.MeanKey()], faster.values[stage.MeanKey()], level)
		if increase.HasInterval() && increase.Lo > 0 && increase.Center > ns {
			largest = stage
			ns = increase.Center
		}
	}
	return largest, ns
}
