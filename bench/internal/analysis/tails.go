package analysis

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// A closed loop is judged by its p99 latency as well as by its throughput. A p99 is far noisier, so it
// counts only if it clearly differs. Otherwise the advice is exactly what it would be without it.

// tailMetrics returns the percentiles that count beside a variant's primary metric: the p99 of each
// operation type. There are none if the experiment has chosen a metric, or in a regression gate.
func (a *Analyzer) tailMetrics(primary string, v *results.Variant) []string {
	info := &a.Run.Experiment
	isChosen := cmp.Or(info.Metric, results.MetricAuto) != results.MetricAuto
	isGate := info.MaxRegression > 0
	if isChosen || isGate || primary != results.MetricThroughput {
		return nil
	}
	if perOperation := v.PerOperationMetrics(results.MetricP99); perOperation != nil {
		return perOperation
	}
	return []string{results.MetricP99}
}

// addTails sets the Tails of the comparisons with a baseline by a primary metric. They are corrected
// for their number and for that metric, whose own intervals stay as they are.
func (a *Analyzer) addTails(comparisons []Comparison, primary string, level float64, baseline *Samples) {
	metrics := a.tailMetrics(primary, &baseline.Variant)
	level = stats.PerComparisonConfidence(level, 1+len(metrics))
	for _, metric := range metrics {
		var ids []string
		byID := map[string]*Comparison{}
		for i := range comparisons {
			if c := &comparisons[i]; c.isValid() && haveComparableTails(metric, a.samples[c.Variant], baseline) {
				ids = append(ids, c.Variant)
				byID[c.Variant] = c
			}
		}
		for _, tail := range a.compareBy(metric, level, baseline, ids) {
			if c := byID[tail.Variant]; tail.Ratio.HasInterval() {
				c.Tails = append(c.Tails, tail)
			}
		}
	}
}

// haveComparableTails reports whether two variants have the same load, and enough samples for a percentile.
func haveComparableTails(metric string, v, w *Samples) bool {
	for name, value := range v.Variant.Config {
		if other, ok := w.Variant.Config[name]; ok && other != value && results.IsWorkloadSetting(name) {
			return false
		}
	}
	isKnown := func(s *Samples) bool {
		e := stats.Estimate{Center: s.statistic(metric).Value}
		return IsExact(metric, e) && s.Supports(metric, e)
	}
	return isKnown(v) && isKnown(w)
}

// clearTails returns those of Tails whose whole interval lies beyond [stats.EquivalenceMargin].
func (c *Comparison) clearTails() []Comparison {
	return slices.DeleteFunc(slices.Clone(c.Tails), func(tail Comparison) bool {
		return max(tail.Ratio.Lo, 1/tail.Ratio.Hi) <= 1+stats.EquivalenceMargin
	})
}

// Secondary returns the comparisons that advice weighs beside c itself: ByOperation, and those of Tails
// that clearly differ.
func (c *Comparison) Secondary() []Comparison { return slices.Concat(c.ByOperation, c.clearTails()) }

// By returns the comparison by a metric: c itself, or one of ByOperation or Tails. It returns nil if
// there is none.
func (c *Comparison) By(metric string) *Comparison {
	for _, candidate := range slices.Concat([]Comparison{*c}, c.ByOperation, c.Tails) {
		if candidate.Metric == metric {
			return &candidate
		}
	}
	return nil
}
