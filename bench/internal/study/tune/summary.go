package tune

import (
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// Summarize implements [study.Study]. The ratio of the primary metric is the one that the
// search has computed, so that the report has only one interval for it.
func (Study) Summarize(a *analysis.Analyzer) analysis.Summary {
	run := a.Run
	tuning := run.Tuning
	metric := run.Experiment.Metric
	result := analysis.Result{Kind: ResultKind, Metric: metric, Baseline: results.StartID, Best: results.StartID}
	for _, v := range run.Variants {
		result.Variants = append(result.Variants, v.ID)
	}
	start := a.Samples(results.StartID)
	tuned := a.Samples(results.TunedID)
	isCompared := start != nil && tuned != nil
	if isCompared {
		c := analysis.Comparison{Variant: results.TunedID, Baseline: results.StartID, Name: tuned.Name, Metric: metric}
		if tuning.Verdict != results.TuningUnconfirmed {
			c.Ratio = tuning.Ratio
		}
		if tuning.Verdict == results.TuningImproved {
			c.Verdict = stats.Better
			result.Best = results.TunedID
		}
		result.Comparisons = []analysis.Comparison{c}
	}

	summary := a.NewSummary([]analysis.Result{result})
	summary.Kind = Kind
	if isCompared && tuning.Ratio.HasInterval() {
		summary.TuningEffects = tuningEffects(run, start, tuned)
	}
	return summary
}

// tuningEffects compares the primary metric, and then the tail latency, CPU time and memory.
func tuningEffects(run *results.Run, start, tuned *analysis.Samples) []analysis.TuningEffect {
	metrics := []string{run.Experiment.Metric}
	if slo := run.Tuning.SLO; slo != nil && slo.Metric != results.MetricP99 {
		metrics = append(metrics, slo.Metric)
	}
	if metrics[0] != results.MetricP99 {
		metrics = append(metrics, results.MetricP99)
	}
	metrics = append(metrics, results.MetricCPUPerOp, results.MetricPeakMemory)

	var effects []analysis.TuningEffect
	for i, metric := range metrics {
		effect := analysis.TuningEffect{
			Metric: metric,
			Before: start.Estimate(metric),
			After:  tuned.Estimate(metric),
			Ratio:  run.Tuning.Ratio,
		}
		if effect.Before.N == 0 || effect.After.N == 0 {
			continue
		}
		if i > 0 {
			effect.Ratio = stats.PairedRatio(tuned.Values(metric), start.Values(metric), stats.Confidence)
		}
		effects = append(effects, effect)
	}
	return effects
}
