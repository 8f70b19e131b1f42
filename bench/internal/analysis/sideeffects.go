package analysis

import (
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
)

// A closed loop is judged by its p99 latency as well as by its throughput, and a catch-up or a downtime by
// what it means for the load. Such a side effect is far noisier than the primary metric, so it counts only if it
// is clear. Otherwise the advice is exactly what it would be without it.

// sideEffectMetrics returns the metrics that count beside the primary one in the comparisons with a baseline.
func (a *Analyzer) sideEffectMetrics(primary string, baseline *Samples, comparisons []answer.Comparison) []string {
	v := &baseline.Variant
	if !a.goalOf(v).WeighsSideEffects {
		return nil
	}

	var metrics []string
	if !results.IsThroughput(primary) && v.Rate() == 0 { // a slower cluster leaves less to catch up on
		metrics = append(metrics, results.MetricThroughput)
	}
	// Where clients pause, the throughput hides even the typical latency, and samples are scarce.
	hasPauses := v.Rate() > 0 || v.Thinks()
	medians := forEachOperation(v, results.MetricP50)
	for i, p99 := range forEachOperation(v, results.MetricP99) {
		lacksSamples := func(c answer.Comparison) bool { return c.IsValid() && !a.samples[c.Variant].knows(p99) }
		metrics = append(metrics, p99)
		if hasPauses && (!baseline.knows(p99) || slices.ContainsFunc(comparisons, lacksSamples)) {
			metrics = append(metrics, medians[i])
		}
	}
	return metrics
}

// forEachOperation returns the keys of a percentile for each of a variant's operation types.
func forEachOperation(v *results.Variant, percentile string) []string {
	if keys := v.PerOperationMetrics(percentile); keys != nil {
		return keys
	}
	return []string{percentile}
}

// addSideEffects sets the SideEffects of the comparisons with a baseline by a primary metric. They are corrected
// for their number and for that metric, whose own intervals stay as they are.
func (a *Analyzer) addSideEffects(comparisons []answer.Comparison, primary string, level float64, baseline *Samples) {
	metrics := a.sideEffectMetrics(primary, baseline, comparisons)
	level = stats.PerComparisonConfidence(level, 1+len(metrics))
	for _, metric := range metrics {
		var ids []string
		byID := map[string]*answer.Comparison{}
		for i := range comparisons {
			if c := &comparisons[i]; c.IsValid() && areComparableBy(metric, a.samples[c.Variant], baseline) {
				ids = append(ids, c.Variant)
				byID[c.Variant] = c
			}
		}
		for _, effect := range a.compareBy(metric, level, baseline, ids) {
			if c := byID[effect.Variant]; effect.Ratio.HasInterval() {
				c.SideEffects = append(c.SideEffects, effect)
			}
		}
	}
}

// areComparableBy reports whether two variants have the same load, and enough samples for a metric.
func areComparableBy(metric string, v, w *Samples) bool {
	return haveSameLoad(v, w) && v.knows(metric) && w.knows(metric)
}

func haveSameLoad(v, w *Samples) bool {
	for name, value := range v.Variant.Config {
		if other, ok := w.Variant.Config[name]; ok && other != value && param.IsWorkload(name) {
			return false
		}
	}
	return true
}

// knows reports whether a metric has enough samples, and is more than a bound.
func (s *Samples) knows(metric string) bool {
	e := stats.Estimate{Center: s.statistic(metric).Value, Censored: s.IsCensored(metric)}
	return answer.IsExact(metric, e) && !s.withholds(metric)
}
