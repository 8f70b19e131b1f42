package answer

import (
	"slices"

	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/stats"
	"raftlab/internal/xslices"
)

// Result is the answer for one group of variants, which ran under the same conditions.
type Result struct {
	// Kind is the conclusion that the measurements support.
	Kind Kind `json:"kind"`
	// Conditions are the settings under which the result holds.
	Conditions map[string]string `json:"conditions"`
	// Metric is the key of the primary metric, by which the variants are compared.
	Metric string `json:"metric"`
	// Baseline is the ID of the variant that the others are compared with: the group's baseline or, if that
	// did not work, the first variant that did. It is empty if there is none.
	Baseline string `json:"baseline"`
	// Rows has one entry for each variant, in the order of the group.
	Rows []Row `json:"rows"`
	// Best is the ID of the first variant to use, or of the load at which throughput saturates. Among
	// variants that do not differ significantly, it is the one with the fewest changes from the
	// baseline, unless there is a CPUSaving. If no variant is to be used, it is only the one to examine
	// further, and results.json omits it. It is empty if Baseline is.
	Best string `json:"best"`
	// CPUSaving is set if Best needs clearly less of the leader's CPU time than the variant that would
	// otherwise be advised. It compares these two.
	CPUSaving *Comparison `json:"cpu_saving,omitempty"`
	// Pair is the deciding pair: the comparison that the conclusion quotes, and that the sequence diagram and
	// the profiles explain. It is nil if nothing was compared, or if the group is descriptive and declares none.
	Pair *Comparison `json:"pair,omitempty"`
	// Declared has the comparisons of the group's [results.Group.Pairs].
	Declared []Comparison `json:"declared,omitempty"`
	// Attribution names the stage of a request that explains the difference in Pair, if it is known.
	Attribution *Attribution `json:"attribution,omitempty"`
	// Remedy is the ID of the variant with which to replace the group's baseline, if that has failed or is to
	// be avoided. It is empty if there is no such variant.
	Remedy string `json:"-"`
	// Unexercised describes the variants that the load cannot tell from another one.
	Unexercised []Unexercised `json:"unexercised,omitempty"`

	// Loads is the number of results that [judge.Combine] has reduced to this one, or 0.
	Loads int `json:"loads,omitempty"`
	// Measured is the number of variants that have a valid trial and did not fail.
	Measured int `json:"measured"`
	// Repetitions is the smallest number of repetitions behind any of the comparisons.
	Repetitions int `json:"repetitions"`
	// MinRepetitions is the number of repetitions that a confidence interval needs.
	MinRepetitions int `json:"min_repetitions"`
	// Confidence is the level at which all intervals hold simultaneously. It is 0 if there are too
	// few repetitions for an interval.
	Confidence float64 `json:"confidence"`
}

// Kind is the type of conclusion that a [Result] draws.
type Kind string

// Kinds of results.
const (
	NoData        Kind = "no-data"      // no variant has a value for the metric
	SingleVariant Kind = "single"       // there is only one variant, so nothing to compare
	Described     Kind = "described"    // the variants are no alternatives, so their figures are the result
	Gated         Kind = "gated"        // the [Gate] decides, by its own limit
	LoadSweep     Kind = "load-sweep"   // only the load differs, and throughput saturates at Best
	KeepBaseline  Kind = "keep"         // the baseline is the only variant to use
	UseGood       Kind = "use"          // another variant is to be used, or one of several
	AvoidLosers   Kind = "avoid"        // no variant is known to be good, but some are to be avoided
	TradeOff      Kind = "trade-off"    // variants differ in guarantees, or win in different respects
	NotExercised  Kind = "unexercised"  // the load exercises none of the settings that differ
	Inconclusive  Kind = "inconclusive" // the measurements support no advice
)

// Variants returns the IDs of the variants, in the order of Rows.
func (r *Result) Variants() []string { return VariantsOf(r.Rows) }

// Row returns the row of the variant with the given ID, or an empty one if there is none.
func (r *Result) Row(id string) *Row {
	if i := r.indexOf(id); i >= 0 {
		return &r.Rows[i]
	}
	return &Row{Variant: id}
}

func (r *Result) indexOf(id string) int {
	for i := range r.Rows { // slices.IndexFunc would copy each of them
		if r.Rows[i].Variant == id {
			return i
		}
	}
	return -1
}

// With returns the rows that have some advice, in a new slice. Of those to use, Best comes first. Those to
// avoid run from the largest loss to the smallest.
func (r *Result) With(advice Advice) []Row {
	rows := xslices.Filter(r.Rows, func(row Row) bool { return row.Advice == advice })
	best := slices.Index(VariantsOf(rows), r.Best)
	switch {
	case advice == Avoid:
		slices.SortStableFunc(rows, func(a, b Row) int { return OrderComparisons(*a.Defeat, *b.Defeat) })
	case advice == Use && best > 0:
		rows = slices.Concat(rows[best:best+1], rows[:best], rows[best+1:])
	}
	return rows
}

// UndecidedFor returns the rows that are undecided for one of the given reasons, in a new slice.
func (r *Result) UndecidedFor(reasons ...Reason) []Row {
	return xslices.Filter(r.With(Undecided), func(row Row) bool { return slices.Contains(reasons, row.Reason) })
}

// Recommends reports whether the variant with the given ID is among those to use.
func (r *Result) Recommends(id string) bool { return r.Row(id).Advice == Use }

// Avoids reports whether the variant with the given ID is to be avoided.
func (r *Result) Avoids(id string) bool { return r.Row(id).Advice == Avoid }

// IsPair reports whether a comparison is between the two variants of Pair.
func (r *Result) IsPair(c *Comparison) bool {
	return r.Pair != nil && c.Variant == r.Pair.Variant && c.Baseline == r.Pair.Baseline
}

// IsPaired reports whether the variant with the given ID is a side of Pair.
func (r *Result) IsPaired(id string) bool {
	return r.Pair != nil && (id == r.Pair.Variant || id == r.Pair.Baseline)
}

// DecidingMetric returns the key of the metric of Pair, which may be a side effect, or else Metric.
func (r *Result) DecidingMetric() string {
	if r.Pair != nil {
		return r.Pair.Metric
	}
	return r.Metric
}

// MainTradeOff returns the row whose gain and loss a conclusion quotes, or nil if no row has them.
func (r *Result) MainTradeOff() *Row {
	for i := range r.Rows {
		if row := &r.Rows[i]; row.Gain != nil && row.Variant != r.Baseline { // the baseline is a denominator
			return row
		}
	}
	return nil
}

// Comparisons returns the comparisons of the rows in a new slice, without those of the variants that the
// load cannot tell from the baseline.
func (r *Result) Comparisons() []Comparison {
	var all []Comparison
	for _, row := range r.Rows {
		isTwin := slices.ContainsFunc(r.Unexercised, func(u Unexercised) bool {
			return slices.Contains(u.Variants, r.Baseline) && slices.Contains(u.Variants, row.Variant)
		})
		if row.Comparison != nil && !isTwin {
			all = append(all, *row.Comparison)
		}
	}
	return all
}

// HasComparisons reports whether there are any [Result.Comparisons].
func (r Result) HasComparisons() bool { return len(r.Comparisons()) > 0 }

// WithoutFailures returns the [Result.Comparisons] of the variants that can handle the load.
func (r *Result) WithoutFailures() []Comparison {
	return slices.DeleteFunc(r.Comparisons(), func(c Comparison) bool { return c.Fails() })
}

// Unmeasured returns the [Result.Comparisons] of the variants that did not fail but have no valid trial.
func (r *Result) Unmeasured() []Comparison {
	return xslices.Filter(r.WithoutFailures(), func(c Comparison) bool { return c.Problem != nil })
}

// Warning returns the first warning that invalidates a comparison or leaves a variant undecided, or
// nil.
func (r *Result) Warning() *warning.Warning {
	for _, c := range r.Comparisons() {
		if c.Warning != nil {
			return c.Warning
		}
	}
	if doubtful := r.UndecidedFor(ReasonNotComparable); len(doubtful) > 0 {
		return doubtful[0].Warning
	}
	return nil
}

// HiddenDifferences returns those of all comparisons, from the largest to the smallest.
func (r *Result) HiddenDifferences() []Comparison {
	if r.Kind == LoadSweep { // latency is expected to grow with the load
		return nil
	}
	var differences []Comparison
	for _, c := range r.Comparisons() {
		differences = append(differences, c.HiddenDifferences()...)
	}
	slices.SortStableFunc(differences, OrderComparisons)
	return differences
}

// Attribution explains the difference between two variants by the stage of a request that
// contributes the largest part of it.
type Attribution struct {
	// Slower is the ID of the slower variant.
	Slower string `json:"slower"`
	// Faster is the ID of the faster variant.
	Faster string `json:"faster"`
	// Subset says which requests of the stage's path are compared.
	Subset stage.Subset `json:"subset"`
	// ExtraLatency is how much longer they take with Slower on average, in nanoseconds. It has
	// an interval only for AllRequests.
	ExtraLatency stats.Estimate `json:"extra_latency_ns"`
	// Stage is the stage with the largest significant increase.
	Stage stage.Stage `json:"stage"`
	// Fraction is the part of ExtraLatency that is spent in Stage.
	Fraction float64 `json:"fraction"`
}

// Unexercised describes variants that the load cannot tell apart.
type Unexercised struct {
	// Variants are the IDs of the variant that was judged, and of those that are like it. With
	// IsLargeEnough, they are in ascending order of the setting instead.
	Variants []string `json:"variants"`
	// Setting is the name of the setting in which they differ.
	Setting string `json:"setting"`
	// Lacks is the counter that the load would have to raise; see [results.EvidenceOf]. It is empty with
	// IsTooSmall.
	Lacks string `json:"lacks,omitempty"`
	// IsLargeEnough reports that these are the largest values of a limit, and that a smaller one
	// had an effect.
	IsLargeEnough bool `json:"large_enough,omitempty"`
	// IsTooSmall reports that every write exceeds these values of a [results.ByteLimit].
	IsTooSmall bool `json:"too_small,omitempty"`
}
