package analysis

import (
	"math"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/stats"
)

// BestCaseRatios returns the ratio of a variant's metric to its baseline's in each repetition,
// moved in the variant's favor by all that the warnings of [CheckComparable] can explain. A loss
// that remains is real. A repetition that lacks a value has NaN. The result is nil if there is no
// such bound.
//
// A short window leaves a range of throughputs, and is assumed to move any other metric by the same
// factor, as it does the latency by Little's law. A trial without a throughput has only that
// range, which bounds the throughput and the latency of all operations together. The other warnings
// have a direction but no size, so they either leave no bound, or cannot excuse the variant at all.
func BestCaseRatios(metric string, v, baseline *Samples) []float64 {
	is := func(w *warning.Warning, kind warning.Kind) bool { return w != nil && w.Kind == kind }
	variantMayBeBetter := is(checkWarm(v, baseline), warning.Speedup)
	baselineMayBeWorse := is(checkWarm(baseline, v), warning.Slowdown) || baseline.IsCensored(metric) ||
		baseline.latentFailure != nil || checkRecurring(baseline, baseline.followerWarnings) != nil
	isUnknown := func(s *Samples) bool { return s.withholds(metric) || s.recurs(len(s.spentBudgets)) }
	if variantMayBeBetter || baselineMayBeWorse || isUnknown(v) || isUnknown(baseline) {
		return nil
	}
	exponent := 1.0
	if results.Direction(metric) != stats.HigherIsBetter {
		exponent = -1
	}

	isOverallLatency := results.IsLatency(metric) && results.MetricByKey(metric).Operation() == results.AllOperations
	isOverallSpeed := isOverallLatency || results.IsThroughput(metric)
	measured := divide(v.Values(metric), baseline.Values(metric))
	ratios := sampleTable{}
	for _, t := range slices.Concat(v.trials, v.emptyTrials) {
		i := slices.IndexFunc(baseline.trials, func(b *results.Trial) bool { return b.Repetition == t.Repetition })
		if i < 0 {
			continue
		}
		b := baseline.trials[i]
		_, highest := v.throughputRange(t)
		lowest, _ := baseline.throughputRange(b)
		switch {
		case lowest <= 0:
			return nil
		case !t.HasThroughput() && isOverallSpeed:
			ratios.set(metric, t.Repetition, math.Pow(highest/lowest, exponent))
		case !t.HasThroughput():
		case t.Repetition <= len(measured):
			explained := (highest / t.OpsPerS) * (b.OpsPerS / lowest)
			ratios.set(metric, t.Repetition, measured[t.Repetition-1]*math.Pow(explained, exponent))
		}
	}
	return ratios[metric]
}

// boundLoss returns the [answer.Comparison.BestCase] of a comparison that [CheckComparable] rejects, or
// nil. There is none under a mixed load, in which one operation type may gain, or if a side has not
// reached the steady state that advice is about.
func (a *Analyzer) boundLoss(c answer.Comparison, level float64) *answer.Comparison {
	v := a.samples[c.Variant]
	baseline := a.samples[c.Baseline]
	if a.OperationMetrics(&v.Variant) != nil || checkWarm(v, baseline) != nil || checkWarm(baseline, v) != nil {
		return nil
	}
	for _, sides := range [][2]*Samples{{v, baseline}, {baseline, v}} {
		ratios := BestCaseRatios(c.Metric, sides[0], sides[1])
		bound := c
		bound.Warning = nil
		bound.Ratio = stats.PairedRatio(ratios, slices.Repeat([]float64{1}, len(ratios)), level)
		bound.Verdict = bound.Ratio.Verdict(results.Direction(c.Metric))
		if bound.ClearLoss() == nil {
			continue
		}
		bound.MakeBound()
		bound.Ratio.DirectionOnly = hasOnlyDirection(c.Metric, v, baseline, bound.Ratio)
		if sides[0] == v {
			return &bound
		}
		bound.Variant, bound.Baseline = c.Baseline, c.Variant
		return new(bound.Inverse(c.Name))
	}
	return nil
}

// throughputRange returns the throughputs, in ops/s, that are consistent with one of the variant's
// trials.
func (s *Samples) throughputRange(t *results.Trial) (lowest, highest float64) {
	lowest, highest = t.OpsPerS, t.OpsPerS
	if t.Warnings.Has(warning.ShortWindow) || !t.HasThroughput() {
		// Where the edges of the window fall changes the count by up to one operation per client.
		clients := float64(param.Clients.Of(s.Variant.Config))
		lowest = min(lowest, (float64(t.Operations)-clients)/t.WindowS)
		highest = max(highest, (float64(t.Operations)+clients)/t.WindowS)
	}
	return lowest, highest
}
