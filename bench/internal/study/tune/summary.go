package tune

import (
	"fmt"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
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
	if isCompared && len(run.Sustained) > 0 {
		summary.Sustained = []analysis.Sustained{*checkSustained(a, &result.Comparisons[0])}
	}
	if isCompared && tuning.Ratio.HasInterval() {
		summary.TuningEffects = tuningEffects(run, start, tuned)
	}
	return summary
}

// hasCandidate reports whether fresh clusters have compared a configuration with the starting one.
func hasCandidate(t *results.Tuning) bool {
	return len(t.Changes) > 0 && t.Ratio.HasInterval() && t.Verdict != results.TuningUnconfirmed
}

// doubt returns a warning if a slowdown could explain the gain of the candidate, and otherwise nil.
func doubt(run *results.Run, summary *analysis.Summary) *results.Warning {
	var check *analysis.Sustained
	if len(summary.Sustained) > 0 {
		check = &summary.Sustained[0]
	}
	return analysis.Doubt(run, &summary.Results[0].Comparisons[0], analysis.ClaimBetter, check)
}

// checkSustained tests the verdict of the confirmation. With an SLO, the advice also depends on the
// latency staying near its limit, and on nothing else if the starting configuration misses it.
func checkSustained(a *analysis.Analyzer, c *analysis.Comparison) *analysis.Sustained {
	tuning := a.Run.Tuning
	if tuning.Verdict == results.TuningNothingBetter {
		return a.CheckSustained(c, analysis.ClaimNotBetter)
	}
	check := a.CheckSustained(c, analysis.ClaimBetter)
	if tuning.SLO == nil || check.Problem != "" {
		return check
	}

	latency := tuning.SLO.Latency(a.Run.SustainedTrial(results.TunedID).Response)
	byLatency := a.CheckSustainedLimit(tuning.SLO.Metric, results.TunedID, latency, float64(tuning.SLO.LimitNs))
	if byLatency == analysis.Contradicted {
		check.Problem = fmt.Sprintf("%s missed the SLO %s with %s in the second half of %s",
			a.Run.Variant(results.TunedID).Name, tuning.SLO, humanize.Latency(latency), humanize.Seconds(check.DurationS))
	}
	if byLatency == analysis.Contradicted || tuning.StartMissesSLO {
		check.Outcome = byLatency
	}
	return check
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
			if !start.Supports(metric, effect.Before) || !tuned.Supports(metric, effect.After) {
				continue
			}
			effect.Ratio = stats.PairedRatio(tuned.Values(metric), start.Values(metric), stats.Confidence)
		}
		effects = append(effects, effect)
	}
	return effects
}
