package analysis

import (
	"math"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// withholds reports whether a metric is a percentile that the trials cannot support. It then has no estimate and no
// comparison, so no output has it.
func (s *Samples) withholds(metric string) bool {
	actual, needed := s.samplesBehind(metric)
	return actual < needed || s.series[metric] != nil && s.series[metric].hidesDowntime
}

// samplesBehind returns the number of samples behind a metric, including the failed ones, and the number that it
// needs. Only a percentile needs any.
func (s *Samples) samplesBehind(metric string) (actual, needed uint64) {
	rule := s.ruleOf(metric)
	isPercentile := rule.Kind == results.KindMergedHistogram && rule.Quantile < 1
	if !isPercentile || results.IsFailedLatency(metric, s.statistic(metric).Value) {
		return 0, 0 // failures are never hidden
	}
	for _, sample := range s.series[metric].samples {
		actual += uint64(sample.Weight)
	}
	if metric == results.MetricSnapshotP99 {
		return actual, results.MinSnapshotSamples
	}
	return actual, answer.SamplesFor(rule.Quantile)
}

// knownPercentile returns a metric, unless it is a percentile that a variant of the group withholds, or whose
// snapshots they have all missed. The next lower one that they all have then stands in for it, or else the maximum.
func (a *Analyzer) knownPercentile(g *results.Group, metric string) string {
	var variants []*Samples
	for _, id := range g.Members() {
		if v := a.samples[id]; v.keepsUp() {
			variants = append(variants, v)
		}
	}
	return standIn(metric, func(percentile string) bool {
		withholds := func(v *Samples) bool { return v.withholds(percentile) }
		return slices.ContainsFunc(variants, withholds) || needsStandIn(metric, percentile, variants...)
	})
}

// needsStandIn reports whether all variants have missed the snapshots that decide a metric, and some have only a bound
// for a percentile. Nothing can stand in if only some have missed them, because snapshots also move the lower
// percentiles a little, which would pass for a difference between the variants.
func needsStandIn(metric, percentile string, variants ...*Samples) bool {
	lacks := func(metric string) func(*Samples) bool {
		return func(v *Samples) bool { return checkSnapshots(metric, v) != nil }
	}
	return xslices.All(variants, lacks(metric)) && slices.ContainsFunc(variants, lacks(percentile))
}

// standIn returns the highest percentile up to a metric that is not unknown, or else the maximum. It returns the
// metric itself if that is unknown too, or if the metric is no percentile.
func standIn(metric string, isUnknown func(percentile string) bool) string {
	if !results.IsLatency(metric) {
		return metric
	}
	wanted := results.MetricByKey(metric)
	percentiles := results.Percentiles(wanted.Operation())
	for _, p := range slices.Backward(percentiles) {
		if p.Quantile <= wanted.Quantile && !isUnknown(p.Key) {
			return p.Key
		}
	}
	if maximum := percentiles[len(percentiles)-1].Key; !isUnknown(maximum) {
		return maximum
	}
	return metric
}

// checkSnapshots warns if a variant's metric is only a bound because a window has missed the snapshots.
func checkSnapshots(metric string, v *Samples) *warning.Warning {
	for _, t := range v.trials {
		i := slices.IndexFunc(t.Warnings, func(w warning.Warning) bool { return w.Kind == warning.NoSnapshot })
		if i >= 0 && t.Censored(metric) {
			w := t.Warnings[i].About(v.Variant.ID)
			w.Subject = v.NameInSentence()
			return &w
		}
	}
	return nil
}

// keepsUp reports whether the variant has worked and has not missed its rate. Otherwise, more samples would not help.
func (s *Samples) keepsUp() bool { return s.Worked() && !s.MissesRate() }

// checkWithheld says why a variant withholds a metric, or returns nil.
func checkWithheld(metric string, v *Samples) *warning.Warning {
	switch {
	case !v.withholds(metric):
		return nil
	case v.series[metric].hidesDowntime:
		return new(hiddenDowntimeWarning(v))
	}
	actual, needed := v.samplesBehind(metric)
	w := warning.FewSamples.New("metric", results.MetricByKey(metric).Name,
		"requests", humanize.Integer(actual), "needed", humanize.Integer(needed))
	w.Subject = v.Variant.Name
	w.Estimate.Center = float64(actual) / float64(needed)
	return new(w.About(v.Variant.ID))
}

// checkSampleCounts warns about the variant that is furthest from having enough samples for the metric of its goal.
// Any other percentile is left out silently.
func (a *Analyzer) checkSampleCounts() []warning.Warning {
	var worst []warning.Warning
	for _, variant := range a.Run.MeasuredVariants() {
		v := a.samples[variant.ID]
		w := checkWithheld(a.goalMetric(a.Run.Design.GroupOf(variant.ID)), v)
		if w == nil || w.Kind != warning.FewSamples || !v.keepsUp() {
			continue
		}
		if worst == nil || w.Estimate.Center < worst[0].Estimate.Center {
			worst = []warning.Warning{*w}
		}
	}
	return worst
}

// checkHiddenDowntimes returns one warning for all variants whose percentiles a downtime has cost.
func (a *Analyzer) checkHiddenDowntimes() []warning.Warning {
	var affected []*Samples
	for _, variant := range a.Run.MeasuredVariants() {
		if v := a.samples[variant.ID]; v.HidesDowntime {
			affected = append(affected, v)
		}
	}
	if len(affected) == 0 {
		return nil
	}
	return []warning.Warning{hiddenDowntimeWarning(affected...)}
}

// hiddenDowntimeWarning suggests a rate that all trials of some closed loops would have sustained.
func hiddenDowntimeWarning(variants ...*Samples) warning.Warning {
	var ids []string
	lowest := math.Inf(1)
	for _, v := range variants {
		ids = append(ids, v.Variant.ID)
		for _, t := range v.trials {
			lowest = min(lowest, float64(t.Operations)/t.WindowS)
		}
	}
	return warning.HiddenDowntime.New("rate", results.OpenLoopRate(lowest)).About(ids...)
}
