package analysis

import (
	"cmp"
	"math"
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// Comparison relates a variant's metric to that of its baseline. Conclusions, regression gates,
// tables and results.json all show the same comparisons.
type Comparison struct {
	// Variant is the ID of the variant. It is empty in a [Geomean] row.
	Variant string `json:"variant"`
	// Baseline is the ID of the baseline. It is empty in a [Geomean] row.
	Baseline string `json:"baseline"`
	// Name lists the settings that distinguish the variant, such as "batching=none". It is empty if
	// there are none.
	Name string `json:"name"`
	// Load lists the settings that the variant and the baseline share, or is [Geomean].
	Load string `json:"load,omitempty"`
	// Metric is the key of the compared metric.
	Metric string `json:"metric"`
	// Ratio is the variant's value divided by the baseline's. Its interval is paired by repetition.
	Ratio stats.Estimate `json:"ratio,omitzero"`
	// IsBound reports that Ratio is the best case for the side that loses; see [BestCaseRatios]. The
	// loss is significant, but its size is unknown, so Ratio has no interval.
	IsBound bool `json:"bound,omitempty"`
	// Verdict classifies Ratio. It is empty for a variant that fails.
	Verdict stats.Verdict `json:"verdict"`
	// Problem says why the variant has no value to compare. In a row of a regression gate, it says
	// what other than Ratio determined the row's status.
	Problem *Problem `json:"problem,omitempty"`
	// Warning says why there is no Ratio although both sides have values, for example because one
	// of them is only a lower bound.
	Warning *results.Warning `json:"warning,omitempty"`
	// BestCase is set beside a Warning if one side clearly loses even in its best case. It has that
	// bound.
	BestCase *Comparison `json:"best_case,omitempty"`
	// ByOperation compares each operation type of a mixed load, except the one that Metric covers.
	ByOperation []Comparison `json:"by_operation,omitempty"`
	// SideEffects compares what counts beside a default metric: the p99 latency of each operation type, and
	// beside a catch-up or a downtime also the throughput. It omits those that lack samples or equal loads.
	SideEffects []Comparison `json:"side_effects,omitempty"`
}

// Geomean is the Load of the comparison that is the geometric mean over all loads.
const Geomean = "geomean"

// Fails reports whether the variant cannot handle the load. A variant that merely has no valid
// trial has a Problem too, but does not fail: nothing is known about its settings.
func (c *Comparison) Fails() bool { return c.Problem != nil && c.Verdict != stats.Inconclusive }

// MakeBound turns a significant comparison of best cases into a bound; see IsBound.
func (c *Comparison) MakeBound() {
	c.IsBound = true
	c.Ratio = stats.Estimate{Center: c.Ratio.Center, N: c.Ratio.N}
}

// OrBestCase returns BestCase if there is one, and otherwise c.
func (c *Comparison) OrBestCase() *Comparison { return cmp.Or(c.BestCase, c) }

// Significant reports whether the interval or the bound shows a difference.
func (c *Comparison) Significant() bool { return c.IsBound || c.Ratio.Significant() }

// HasEvidence reports whether there is an interval or a bound.
func (c *Comparison) HasEvidence() bool { return c.IsBound || c.Ratio.HasInterval() }

// Matters reports whether the difference is significant and at least as large as
// [stats.EquivalenceMargin].
func (c *Comparison) Matters() bool {
	return c.Significant() && c.factor() >= 1+stats.EquivalenceMargin
}

// Improves reports whether the variant is significantly better than its baseline, and has no clear
// loss in any operation type or tail.
func (c *Comparison) Improves() bool { return c.Verdict == stats.Better && c.ClearLoss() == nil }

// ClearLoss returns c, or else the first of [Comparison.Secondary], if it shows a loss that matters.
// It returns nil if none does.
func (c *Comparison) ClearLoss() *Comparison {
	if c.Verdict == stats.Worse && c.Matters() {
		return c
	}
	for _, other := range c.Secondary() {
		if loss := other.ClearLoss(); loss != nil {
			return loss
		}
	}
	return nil
}

// ClearGain returns c, or else the first of [Comparison.Secondary], if it shows a gain that matters.
// It returns nil if none does.
func (c *Comparison) ClearGain() *Comparison {
	inverse := c.Inverse(c.Name)
	if loss := inverse.ClearLoss(); loss != nil {
		return c.By(loss.Metric)
	}
	return nil
}

var opposites = map[stats.Verdict]stats.Verdict{stats.Better: stats.Worse, stats.Worse: stats.Better}

// Inverse returns the comparison of the baseline, which has the given name, with the variant.
func (c *Comparison) Inverse(name string) Comparison {
	inverse := *c
	inverse.Variant, inverse.Baseline = c.Baseline, c.Variant
	inverse.Name = name
	inverse.Ratio = c.Ratio.Reciprocal()
	inverse.Verdict = cmp.Or(opposites[c.Verdict], c.Verdict)
	inverse.ByOperation = nil
	for _, op := range c.ByOperation {
		inverse.ByOperation = append(inverse.ByOperation, op.Inverse(name))
	}
	inverse.SideEffects = nil
	for _, effect := range c.SideEffects {
		inverse.SideEffects = append(inverse.SideEffects, effect.Inverse(name))
	}
	return inverse
}

// MaxPossibleGain returns the largest improvement that the interval allows, as a fraction: 0.25 is 25%.
func (c *Comparison) MaxPossibleGain() float64 {
	if Direction(c.Metric) == stats.HigherIsBetter {
		return c.Ratio.Hi - 1
	}
	return 1 - c.Ratio.Lo
}

// Speedup returns Ratio oriented so that higher is better. It is 0 if there is no ratio.
func (c *Comparison) Speedup() float64 {
	if c.Ratio.Center == 0 || Direction(c.Metric) == stats.HigherIsBetter {
		return c.Ratio.Center
	}
	return 1 / c.Ratio.Center
}

// factor returns the size of the difference regardless of its direction. It is at least 1.
func (c *Comparison) factor() float64 { return max(c.Ratio.Center, 1/c.Ratio.Center) }

// IsValid reports whether both sides have values that can be compared.
func (c *Comparison) IsValid() bool { return c.Problem == nil && c.Warning == nil }

// OrderComparisons puts problems first, then significant differences from large to small, then the
// other intervals from narrow to wide, and finally comparisons without an interval. It suits [slices.SortFunc].
func OrderComparisons(a, b Comparison) int {
	sortKey := func(c *Comparison) (class int, size float64) {
		switch {
		case c.Problem != nil:
			return 0, 0
		case c.Significant():
			return 1, -c.factor()
		case c.Ratio.HasInterval():
			return 2, c.Ratio.MaxFactor()
		}
		return 3, 0
	}
	classA, sizeA := sortKey(&a)
	classB, sizeB := sortKey(&b)
	return cmp.Or(cmp.Compare(classA, classB), cmp.Compare(sizeA, sizeB))
}

// Compare compares variants with a baseline by a metric and, under a mixed load, by each operation type. These
// intervals hold simultaneously at the given confidence level. It also compares the side effects, if they
// count. If ids includes the baseline, it is skipped.
func (a *Analyzer) Compare(metric string, level float64, baselineID string, ids ...string) []Comparison {
	baseline := a.samples[baselineID]
	secondary := slices.DeleteFunc(a.OperationMetrics(&baseline.Variant), func(m string) bool { return m == metric })
	level = stats.PerComparisonConfidence(level, 1+len(secondary))
	comparisons := a.compareBy(metric, level, baseline, ids)
	for _, m := range secondary {
		for i, c := range a.compareBy(m, level, baseline, ids) {
			if c.Problem == nil && c.Ratio.N > 0 {
				comparisons[i].ByOperation = append(comparisons[i].ByOperation, c)
			}
		}
	}
	a.addSideEffects(comparisons, metric, level, baseline)
	return comparisons
}

// compareBy compares variants with a baseline by one metric. The intervals hold simultaneously at
// the given confidence level.
func (a *Analyzer) compareBy(metric string, level float64, baseline *Samples, ids []string) []Comparison {
	var comparisons []Comparison
	var valid []*Samples // one entry per valid comparison
	for _, id := range ids {
		v := a.samples[id]
		if v == baseline {
			continue
		}
		c := Comparison{Variant: id, Baseline: baseline.Variant.ID, Name: v.Name, Metric: metric}
		shared, _ := v.Variant.SplitKey(&baseline.Variant, a.Run.Experiment.Axes)
		c.Load = shared.Flags()
		c.Problem = v.FindProblem(metric, baseline)
		if c.Problem == nil {
			c.Warning = CheckComparable(metric, v, baseline)
		}
		if c.Warning != nil {
			c.BestCase = a.boundLoss(c, stats.PerComparisonConfidence(level, len(ids)-1))
		}
		switch {
		case c.IsValid():
			valid = append(valid, v)
		case c.Warning != nil, c.Problem.Kind == ProblemUnmeasured:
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
			c.Verdict = c.Ratio.Verdict(Direction(metric))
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
func (a *Analyzer) checkControl(metric string, v *Samples, ratio stats.Estimate) *results.Warning {
	c := a.Run.Design.GroupOf(v.Variant.ID).Control
	if c == nil || c.Variant == v.Variant.ID || ratio.Verdict(Direction(metric)) == stats.Inconclusive {
		return nil
	}
	control := a.samples[c.Variant]
	if control.IsCensored(metric) {
		return nil
	}
	key := [2]string{control.Variant.ID, metric}
	noise, isKnown := a.controlRatios[key]
	if !isKnown {
		noise = a.ratios(metric, confidence, a.samples[c.Original], []*Samples{control})[0]
		a.controlRatios[key] = noise
	}
	if !noise.HasInterval() {
		return nil
	}

	differs := max(noise.Lo, 1/noise.Hi) > 1+stats.EquivalenceMargin
	isFar := differs || noise.MaxFactor() > maxControlFactor
	if isFar && max(ratio.Lo, 1/ratio.Hi) <= noise.MaxFactor() {
		return new(withEstimate(results.WarnControlFar.New().About(control.Variant.ID), noise))
	}
	return nil
}

// Geomean combines the comparisons of one change under several loads. It takes the geometric mean
// of their ratios, which is more precise than any single load, and also returns that mean for each
// repetition. The comparison is nil unless there are at least two rows, all valid and all
// of the same change and metric.
func (a *Analyzer) Geomean(rows []Comparison, level float64) (mean *Comparison, means []float64) {
	incompatible := func(c Comparison) bool {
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
	mean = &Comparison{Load: Geomean, Name: rows[0].Name, Metric: rows[0].Metric}
	mean.Ratio = combined.Interval(level).WithCenter(center)
	mean.Verdict = mean.Ratio.Verdict(Direction(mean.Metric))
	return mean, combined.Trials
}
