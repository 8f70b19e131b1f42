package analysis

import (
	"math"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/stats"
	"raftlab/internal/xslices"
)

// Compare compares variants with a baseline by a metric and, under a mixed load, by each operation type. These
// intervals hold simultaneously at the given confidence level. It also compares the side effects, if they
// count. If ids includes the baseline, it is skipped.
func (a *Analyzer) Compare(metric string, level float64, baselineID string, ids ...string) []answer.Comparison {
	baseline := a.samples[baselineID]
	secondary := xslices.Without(a.OperationMetrics(&baseline.Variant), metric)
	level = stats.PerComparisonConfidence(level, 1+len(secondary))
	comparisons := a.compareBy(metric, level, baseline, ids)
	for _, m := range secondary {
		for i, c := range a.compareBy(m, level, baseline, ids) {
			if c.Ratio.N > 0 {
				comparisons[i].ByOperation = append(comparisons[i].ByOperation, c)
			}
		}
	}
	a.addSideEffects(comparisons, metric, level, baseline)
	return comparisons
}

// compareBy compares variants with a baseline by one metric. The intervals hold simultaneously at
// the given confidence level.
func (a *Analyzer) compareBy(metric string, level float64, baseline *Samples, ids []string) []answer.Comparison {
	var comparisons []answer.Comparison
	mayDrift := a.Run.Design.GroupOf(baseline.Variant.ID).MayDrift
	var valid []*Samples // one entry per valid comparison
	for _, id := range ids {
		v := a.samples[id]
		if v == baseline {
			continue
		}
		c := answer.Comparison{Variant: id, Baseline: baseline.Variant.ID, Name: v.Name, Metric: metric}
		shared, _ := v.Variant.SplitKey(&baseline.Variant, a.Run.Experiment.Axes)
		c.Load = shared.Flags()
		c.Problem = v.FindProblem(metric, baseline)
		if c.Problem == nil {
			c.Warning = CheckComparable(metric, v, baseline)
		}
		if c.Warning != nil && !mayDrift {
			c.BestCase = a.boundLoss(c, stats.PerComparisonConfidence(level, len(ids)-1))
		}
		switch {
		case c.IsValid():
			valid = append(valid, v)
		case c.Warning != nil, c.Problem.Kind == answer.ProblemUnmeasured:
			c.Verdict = stats.Inconclusive
		}
		comparisons = append(comparisons, c)
	}

	ratios := a.ratios(metric, level, baseline, valid)
	for i := range comparisons {
		if c := &comparisons[i]; c.IsValid() {
			if c.Warning = a.checkControl(metric, a.samples[c.Variant], ratios[0]); c.Warning == nil {
				c.Ratio = ratios[0]
			}
			if mayDrift {
				c.Ratio = c.Ratio.WithoutInterval()
			}
			c.Verdict = c.Ratio.Verdict(results.Direction(metric))
			ratios = ratios[1:]
		}
	}
	return comparisons
}

// maxControlFactor is the difference between identical clusters from which an A/A control that cannot
// rule it out is far from equivalent.
const maxControlFactor = 1.5

// checkControl rejects a ratio if the A/A control is far from equivalent. Whatever sets identical
// clusters apart may have caused the result, however narrow its interval is. Only a
// difference that exceeds anything that the control allows still stands.
func (a *Analyzer) checkControl(metric string, v *Samples, ratio stats.Estimate) *warning.Warning {
	c := a.Run.Design.GroupOf(v.Variant.ID).Control
	if c == nil || c.Variant == v.Variant.ID || ratio.Verdict(results.Direction(metric)) == stats.Inconclusive {
		return nil
	}
	control := a.samples[c.Variant]
	if control.IsCensored(metric) {
		return nil
	}
	key := [2]string{control.Variant.ID, metric}
	noise, isKnown := a.controlRatios[key]
	if !isKnown {
		noise = a.ratios(metric, stats.Confidence, a.samples[c.Original], []*Samples{control})[0]
		a.controlRatios[key] = noise
	}
	if !noise.HasInterval() {
		return nil
	}

	differs := max(noise.Lo, 1/noise.Hi) > 1+stats.EquivalenceMargin
	isFar := differs || noise.MaxFactor() > maxControlFactor
	if isFar && max(ratio.Lo, 1/ratio.Hi) <= noise.MaxFactor() {
		return new(warning.ControlFar.New().About(control.Variant.ID).WithEstimate(noise))
	}
	return nil
}

// Geomean combines the comparisons of one change under several loads. It takes the geometric mean
// of their ratios, which is more precise than any single load, and also returns that mean for each
// repetition. The comparison is nil unless there are at least two rows, all valid and all
// of the same change and metric.
func (a *Analyzer) Geomean(rows []answer.Comparison, level float64) (mean *answer.Comparison, means []float64) {
	incompatible := func(c answer.Comparison) bool {
		return c.Metric != rows[0].Metric || c.Name != rows[0].Name || !c.IsValid() || c.IsBound
	}
	if len(rows) < 2 || slices.ContainsFunc(rows, incompatible) {
		return nil, nil
	}

	var ratios []stats.Statistic
	center := 1.0 // with short slices, the ratio of a row is not exactly that of its statistics
	for _, row := range rows {
		baseline := a.samples[row.Baseline].statistic(row.Metric)
		ratios = append(ratios, a.samples[row.Variant].statistic(row.Metric).Over(baseline))
		center *= math.Pow(row.Ratio.Center, 1/float64(len(rows)))
	}
	if center == 0 { // some row has no repetition in common with its baseline
		return nil, nil
	}

	combined := stats.GeometricMean(ratios)
	mean = &answer.Comparison{Load: answer.Geomean, Name: rows[0].Name, Metric: rows[0].Metric}
	mean.Ratio = combined.Interval(level).WithCenter(center)
	mean.Verdict = mean.Ratio.Verdict(results.Direction(mean.Metric))
	return mean, combined.Trials
}
