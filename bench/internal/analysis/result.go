package analysis

import (
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// Result is the outcome of comparing the variants that ran under the same conditions.
type Result struct {
	// Kind is the conclusion that the measurements support.
	Kind ResultKind `json:"kind"`
	// Conditions are the settings under which the result holds.
	Conditions map[string]string `json:"conditions"`
	// Metric is the key of the primary metric, by which the variants are compared.
	Metric string `json:"metric"`
	// Variants are the IDs of the variants. The baseline comes first, except in a load sweep.
	Variants []string `json:"variants"`
	// Measured is the number of variants that have a valid trial and did not fail.
	Measured int `json:"measured"`
	// Repetitions is the smallest number of repetitions behind any of the comparisons.
	Repetitions int `json:"repetitions"`
	// MinRepetitions is the number of repetitions that a confidence interval needs.
	MinRepetitions int `json:"min_repetitions"`
	// Best is the ID of the recommended variant. That is the baseline, unless another variant is
	// significantly better. It is empty if no variant has a value for the metric. In an inconclusive
	// result or a tie, it is only the variant to examine further, and results.json omits it.
	Best string `json:"best"`
	// Contenders are the IDs of the variants that Best is not significantly better than: beating the
	// baseline does not imply beating the runner-up. It is set only if Kind is UseBest.
	Contenders []string `json:"contenders,omitempty"`
	// Tied are the IDs of Best and of the variants that tie with it. It is set only if Kind is Tie.
	Tied []string `json:"tied,omitempty"`
	// Edges are the settings in which a recommended Best has the largest or smallest value tried.
	Edges []Edge `json:"-"`
	// Baseline is the ID of the variant that the others are compared with: the experiment's baseline
	// or, if that did not work, the first variant that did.
	Baseline string `json:"baseline"`
	// Comparisons compare each of the other variants with Baseline. If the result recommends a
	// variant, failures come first, followed by the significant differences from large to small.
	Comparisons []Comparison `json:"comparisons"`
	// Unexercised lists the variants that are left out of Comparisons, because the load did not exercise
	// the setting in which they differ from Baseline.
	Unexercised []Unexercised `json:"unexercised,omitempty"`
	// Confidence is the level at which all intervals hold simultaneously. It is 0 if there are too
	// few repetitions for an interval.
	Confidence float64 `json:"confidence"`
	// Attribution names the stage of a request that explains the difference, if it is known.
	Attribution *Attribution `json:"attribution,omitempty"`

	// baselineDoubt says that a follower of Baseline may not keep up. No comparison says so if all other
	// variants have failed.
	baselineDoubt *results.Warning
}

// ResultKind is the type of conclusion that a [Result] draws.
type ResultKind string

// Kinds of results. A study can define its own.
const (
	NoData        ResultKind = "no-data"      // no variant has a value for the metric
	Inconclusive  ResultKind = "inconclusive" // the measurements support no recommendation
	NotExercised  ResultKind = "unexercised"  // the load exercises none of the settings that differ
	SingleVariant ResultKind = "single"       // there is only one variant, so nothing to compare
	UseBest       ResultKind = "use"          // Best beats the baseline, or nothing else works
	KeepBaseline  ResultKind = "keep"         // every other variant is worse, is equivalent, or fails
	TradeOff      ResultKind = "trade-off"    // variants differ in guarantees, or favor different operation types
	Tie           ResultKind = "tie"          // the best variants of a simulation may differ only in CPU time
	LoadSweep     ResultKind = "load-sweep"   // only the load differs, and throughput saturates at Best
)

// MaxDetailedResults is the number of results that a report states one by one. If a run measures
// one change under more loads than that, [Summary.Loads] summarizes them.
const MaxDetailedResults = 5

// Conclusive reports whether the measurements were sufficient for a conclusion.
func (r *Result) Conclusive() bool { return r.Kind != Inconclusive }

// SeeksBest reports whether a result says no more than which variant is the best, so that a [Curve]
// through the same variants can take its place.
func (r *Result) SeeksBest() bool {
	kinds := []ResultKind{NoData, Inconclusive, SingleVariant, UseBest, KeepBaseline, Tie, LoadSweep}
	return slices.Contains(kinds, r.Kind)
}

// SignificantlyBest reports whether Best is significantly better than every other working variant.
func (r *Result) SignificantlyBest() bool {
	return r.Kind == UseBest && r.Best != r.Baseline && len(r.Contenders) == 0
}

// MaxPossibleGain returns the largest improvement over the baseline that the intervals of the
// insignificant comparisons do not rule out, as a fraction: 0.25 is 25%.
func (r *Result) MaxPossibleGain() float64 {
	gain := 0.0
	for _, c := range r.Comparisons {
		if c.Ratio.HasInterval() && !c.Ratio.Significant() {
			gain = max(gain, maxPossibleGain(r.Metric, c.Ratio))
		}
	}
	return gain
}

// isUndecided reports whether one of the comparisons stands in the way of advice to keep
// the baseline; see [Comparison.IsUndecided].
func (r *Result) isUndecided() bool {
	return slices.ContainsFunc(r.Comparisons, func(c Comparison) bool { return c.IsUndecided() })
}

// mayHideGain reports whether a variant without a significant gain could still beat the baseline
// by more than the equivalence margin.
func (r *Result) mayHideGain() bool {
	return r.MaxPossibleGain() > stats.EquivalenceMargin
}

// Unmeasured returns the comparisons of the variants that did not fail but have no valid trial.
func (r *Result) Unmeasured() []Comparison {
	var unmeasured []Comparison
	for _, c := range r.Comparisons {
		if c.Problem != nil && !c.Fails() {
			unmeasured = append(unmeasured, c)
		}
	}
	return unmeasured
}

// WithoutFailures returns the comparisons of the variants that can handle the load, in a new slice.
func (r *Result) WithoutFailures() []Comparison {
	return slices.DeleteFunc(slices.Clone(r.Comparisons), func(c Comparison) bool { return c.Fails() })
}

// Warning returns the first warning that invalidates one of the comparisons or their baseline, or nil.
func (r *Result) Warning() *results.Warning {
	for _, c := range r.Comparisons {
		if c.Warning != nil {
			return c.Warning
		}
	}
	return r.baselineDoubt
}

// SortComparisons puts problems first, then significant differences from large to small, then the
// other intervals from narrow to wide, and finally comparisons without an interval.
func (r *Result) SortComparisons() { slices.SortStableFunc(r.Comparisons, orderComparisons) }

// evaluateGroups returns one Result for each group of variants that ran under the same conditions.
func (a *Analyzer) evaluateGroups() []Result {
	var all []Result
	for _, v := range a.Run.MeasuredVariants() {
		group := a.groups.groupOf(v)
		if group[0] != v { // the group has been evaluated already
			continue
		}
		i := slices.IndexFunc(group, func(v *results.Variant) bool { return v.Baseline })
		if i > 0 && a.groups.loadAxis == "" { // move the baseline to the front
			baseline := group[i]
			group = slices.Insert(slices.Delete(group, i, i+1), 0, baseline)
		}
		all = append(all, a.evaluateGroup(group))
	}
	return all
}

func (a *Analyzer) evaluateGroup(group []*results.Variant) Result {
	r := Result{Kind: NoData, Conditions: a.groups.conditionsOf(group[0]), Metric: a.primaryMetric(group[0])}
	for _, v := range group {
		r.Variants = append(r.Variants, v.ID)
		if a.samples[v.ID].Worked() {
			r.Measured++
		}
	}
	working := a.withValues(&r)
	if len(working) == 0 {
		return r
	}

	a.anchorThroughputs(working[0], working[1:])
	found := a.gatherEvidence(&r, working)
	r.Kind = choose(found)
	if r.Kind == Tie {
		r.Best = found.tied[0]
		r.Tied = found.tied
	}
	a.describeChoice(&r)
	return r
}

// withValues returns the variants of a result that worked and have values for its metric.
func (a *Analyzer) withValues(r *Result) []*Samples {
	var working []*Samples
	for _, id := range r.Variants {
		if v := a.samples[id]; v.Worked() && !v.PercentileFailed(r.Metric) && len(v.values[r.Metric]) > 0 {
			working = append(working, v)
		}
	}
	return working
}

// variesIn reports whether the variants of a result have more than one value for an axis.
func (a *Analyzer) variesIn(r *Result, axis string) bool {
	return slices.ContainsFunc(r.Variants, func(id string) bool {
		return a.samples[id].Variant.Params[axis] != a.samples[r.Variants[0]].Variant.Params[axis]
	})
}

// setBaseline compares a result's variants with one of them, which becomes the best for now.
func (a *Analyzer) setBaseline(r *Result, baseline *Samples) {
	r.Baseline = baseline.Variant.ID
	r.Best = baseline.Variant.ID
	r.Comparisons = a.compare(r.Metric, baseline, r.Variants...)
	if len(r.Comparisons) > 0 {
		r.baselineDoubt = checkReliable(baseline)
	}

	r.Repetitions = len(baseline.values[r.Metric])
	for _, c := range r.Comparisons {
		if c.isValid() {
			r.Repetitions = min(r.Repetitions, c.Ratio.N)
		}
	}
	r.Confidence = 0
	r.MinRepetitions = minRepetitions(r.Metric, baseline)
	if r.Repetitions >= r.MinRepetitions {
		r.Confidence = a.Confidence
	}
}
