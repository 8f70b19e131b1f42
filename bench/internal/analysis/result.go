package analysis

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/results"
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
	// Advice says which variants to use and which to avoid.
	Advice Advice `json:"advice"`
	// Best is the ID of the first good variant, or of the load at which throughput saturates. Among
	// variants that do not differ significantly, it is the one with the fewest changes from the
	// baseline. If no variant is good, it is only the one to examine further, and results.json
	// omits it. It is empty if no variant has a value for the metric.
	Best string `json:"best"`
	// Baseline is the ID of the variant that the others are compared with: the experiment's baseline
	// or, if that did not work, the first variant that did.
	Baseline string `json:"baseline"`
	// Comparisons compare each of the other variants with Baseline. Unless the result is a trade-off,
	// failures come first, followed by the significant differences from large to small.
	Comparisons []Comparison `json:"comparisons"`
	// Unexercised describes the variants that the load cannot tell from another one. If that is
	// Baseline, they are left out of Comparisons.
	Unexercised []Unexercised `json:"unexercised,omitempty"`
	// Confidence is the level at which all intervals hold simultaneously. It is 0 if there are too
	// few repetitions for an interval.
	Confidence float64 `json:"confidence"`
	// Attribution names the stage of a request that explains the difference, if it is known.
	Attribution *Attribution `json:"attribution,omitempty"`

	// substitute is the result of Remedy if the first variant has failed.
	substitute string
}

// ResultKind is the type of conclusion that a [Result] draws.
type ResultKind string

// Kinds of results. A study can define its own.
const (
	NoData        ResultKind = "no-data"      // no variant has a value for the metric
	SingleVariant ResultKind = "single"       // there is only one variant, so nothing to compare
	LoadSweep     ResultKind = "load-sweep"   // only the load differs, and throughput saturates at Best
	KeepBaseline  ResultKind = "keep"         // the baseline is the only good variant
	UseGood       ResultKind = "use"          // another variant is good, or several are
	AvoidLosers   ResultKind = "avoid"        // no variant is known to be good, but some are to be avoided
	TradeOff      ResultKind = "trade-off"    // variants differ in guarantees, or win by different metrics
	NotExercised  ResultKind = "unexercised"  // the load exercises none of the settings that differ
	Inconclusive  ResultKind = "inconclusive" // the measurements support no advice
)

// MaxDetailedResults is the number of results that a report states one by one.
const MaxDetailedResults = 5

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

// Remedy returns the ID of the variant with which to replace the first one, or "". If the first has failed,
// that is one that handles the load and is not beaten. If it is to be avoided, that is one with a clear gain
// and no clear loss. Either is Best if possible.
func (r *Result) Remedy() string {
	if r.Baseline != r.Variants[0] {
		return r.substitute
	}
	excluded := VariantsOf(slices.Concat(r.Advice.Avoid, r.Advice.Failed, r.Advice.UndecidedFor(ReasonNotASetting)))
	remedy := ""
	for _, row := range r.Comparisons {
		c := cmp.Or(row.BestCase, &row)
		helps := c.ClearGain() != nil && c.clearLoss() == nil && !slices.Contains(excluded, c.Variant)
		if helps && r.Advice.Avoids(r.Baseline) && (remedy == "" || c.Variant == r.Best) {
			remedy = c.Variant
		}
	}
	return remedy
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

// Warning returns the first warning that invalidates a comparison or leaves a variant undecided, or
// nil.
func (r *Result) Warning() *results.Warning {
	for _, c := range r.Comparisons {
		if c.Warning != nil {
			return c.Warning
		}
	}
	if doubtful := r.Advice.UndecidedFor(ReasonNotComparable); len(doubtful) > 0 {
		return doubtful[0].Warning
	}
	return nil
}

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
	if len(working) > 0 {
		a.anchorThroughputs(working[0], working[1:])
		a.setBaseline(&r, working[0])
	}
	switch {
	case len(working) == 0:
	case len(group) == 1 && working[0].tooShort(r.Metric):
		r.Kind = Inconclusive
	case len(group) == 1:
		r.Kind = SingleVariant
	case a.groups.loadAxis != "" && len(working) > 1:
		a.findSaturation(&r, working)
	default:
		a.advise(&r)
		a.explain(&r)
		return r
	}
	r.Advice.Failed, _ = a.separateFailures(&r)
	SortComparisons(r.Comparisons)
	return r
}

// explain adds what a report says about a result besides its advice.
func (a *Analyzer) explain(r *Result) {
	if r.Kind != TradeOff {
		SortComparisons(r.Comparisons)
	}
	if r.Repetitions >= r.MinRepetitions && r.Warning() == nil {
		r.Attribution = a.attribute(r)
	}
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

// setBaseline compares a result's variants with one of them, which becomes the best for now.
func (a *Analyzer) setBaseline(r *Result, baseline *Samples) {
	r.Baseline = baseline.Variant.ID
	r.Best = baseline.Variant.ID
	r.Comparisons = a.compare(r.Metric, baseline, r.Variants...)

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
