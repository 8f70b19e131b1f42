package analysis

import (
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// TuningEffect is what the changes of a tuning run did to one metric in the confirmation.
type TuningEffect struct {
	// Metric is the key of the metric.
	Metric string `json:"metric"`
	// Before and After are its estimates without and with the changes.
	Before stats.Estimate `json:"before"`
	After  stats.Estimate `json:"after"`
	// Ratio is the metric with the changes, relative to its value without them.
	Ratio stats.Estimate `json:"ratio"`
}

// summarizeTuning is Summarize for a tuning run. The ratio of the primary metric is the one that the
// search has computed, so that the report has only one interval for it.
func (s *summarizer) summarizeTuning() Summary {
	run := s.run
	tuning := run.Tuning
	metric := run.Experiment.Metric
	result := Result{Kind: Tuned, Metric: metric, Baseline: results.StartID, Best: results.StartID}
	for _, v := range run.Variants {
		result.Variants = append(result.Variants, v.ID)
	}
	start := s.samples[results.StartID]
	tuned := s.samples[results.TunedID]
	isCompared := start != nil && tuned != nil
	if isCompared {
		c := Comparison{Variant: results.TunedID, Baseline: results.StartID, Name: s.nameOf(tuned.variant), Metric: metric}
		if tuning.Verdict != results.TuningUnconfirmed {
			c.Ratio = tuning.Ratio
		}
		if tuning.Verdict == results.TuningImproved {
			c.Verdict = stats.Better
			result.Best = results.TunedID
		}
		result.Comparisons = []Comparison{c}
	}

	summary := Summary{Kind: TuningExperiment, Results: []Result{result}}
	for i := range run.Variants {
		summary.Variants = append(summary.Variants, s.summarizeVariant(&run.Variants[i], summary.Results))
	}
	summary.Warnings = collectWarnings(run, summary.Variants)
	if isCompared && tuning.Ratio.HasInterval() {
		summary.TuningEffects = tuningEffects(run, start, tuned)
	}
	return summary
}

// tuningEffects compares the primary metric, and then the tail latency, CPU time and memory.
func tuningEffects(run *results.Run, start, tuned *variantSamples) []TuningEffect {
	metrics := []string{run.Experiment.Metric}
	if slo := run.Tuning.SLO; slo != nil && slo.Metric != results.MetricP99 {
		metrics = append(metrics, slo.Metric)
	}
	if metrics[0] != results.MetricP99 {
		metrics = append(metrics, results.MetricP99)
	}
	metrics = append(metrics, results.MetricCPUPerOp, results.MetricPeakMemory)

	var effects []TuningEffect
	for i, metric := range metrics {
		effect := TuningEffect{
			Metric: metric,
			Before: start.estimate(metric),
			After:  tuned.estimate(metric),
			Ratio:  run.Tuning.Ratio,
		}
		if effect.Before.N == 0 || effect.After.N == 0 {
			continue
		}
		if i > 0 {
			effect.Ratio = stats.PairedRatio(tuned.values[metric], start.values[metric], confidence)
		}
		effects = append(effects, effect)
	}
	return effects
}
