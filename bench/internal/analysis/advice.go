package analysis

import (
	"slices"

	"raftlab/bench/internal/results"
)

// Advice sorts the variants of a [Result]. Each of them is in exactly one list, except that the
// variants which are not alternatives, those of a load sweep or a single one, appear only if they
// failed. Every report words this value, and none compares the variants again.
type Advice struct {
	// Good are the variants to use: no other is better by more than [stats.EquivalenceMargin].
	// [Result.Best] comes first.
	Good []Judgment `json:"good,omitempty"`
	// Avoid are the variants that another one clearly beats, from the largest loss to the smallest.
	Avoid []Judgment `json:"avoid,omitempty"`
	// Undecided are the variants that the run can neither recommend nor advise against.
	Undecided []Judgment `json:"undecided,omitempty"`
	// Failed are the variants that cannot handle the load.
	Failed []Judgment `json:"failed,omitempty"`
}

// Judgment says why a variant is in its list of an [Advice].
type Judgment struct {
	// Variant is the ID of the variant.
	Variant string `json:"variant"`
	// Reason is set for the variants that are to be avoided or undecided.
	Reason Reason `json:"reason,omitempty"`
	// Evidence compares the variant with one that beats it, by the metric in which it loses, or
	// else with [Result.Best]. If either is the baseline, that is the denominator, as in the
	// tables. It is nil for Best itself, and if the two cannot be compared.
	Evidence *Comparison `json:"evidence,omitempty"`
	// Gain and Loss are the two sides of a trade-off between metrics. Both compare the variant with the
	// same rival. They are nil if the choice also involves a guarantee.
	Gain *Comparison `json:"gain,omitempty"`
	Loss *Comparison `json:"loss,omitempty"`
	// Warning is set if Reason is ReasonNotComparable.
	Warning *results.Warning `json:"warning,omitempty"`
	// Problem is set for a variant that failed, and if Reason is ReasonUnmeasured.
	Problem *Problem `json:"problem,omitempty"`
}

// Reason is the reason for a [Judgment].
type Reason string

// ReasonBeaten is the reason to avoid a variant. The others leave it undecided.
const (
	ReasonBeaten         Reason = "beaten"              // it is clearly worse than another, and in nothing better
	ReasonImprecise      Reason = "imprecise"           // a confidence interval is too wide
	ReasonFewRepetitions Reason = "too-few-repetitions" // there is no confidence interval
	ReasonUnmeasured     Reason = "unmeasured"          // it has no valid trial
	ReasonNotComparable  Reason = "not-comparable"      // a warning invalidates a comparison
	ReasonRivalUnknown   Reason = "rival-unknown"       // a variant that cannot be compared may be better
	ReasonTradeOff       Reason = "trade-off"           // it differs in guarantees, or wins only by some metrics
	ReasonUnexercised    Reason = "unexercised"         // the load cannot tell it from another variant
	ReasonNotASetting    Reason = "not-a-setting"       // it changes the hardware, the load or the design
)

// IsGood reports whether the variant with the given ID is among the good ones.
func (a *Advice) IsGood(id string) bool { return slices.Contains(VariantsOf(a.Good), id) }

// Avoids reports whether the variant with the given ID is to be avoided.
func (a *Advice) Avoids(id string) bool { return slices.Contains(VariantsOf(a.Avoid), id) }

// UndecidedFor returns the variants that are undecided for one of the given reasons, in a new slice.
func (a *Advice) UndecidedFor(reasons ...Reason) []Judgment {
	return slices.DeleteFunc(slices.Clone(a.Undecided), func(j Judgment) bool {
		return !slices.Contains(reasons, j.Reason)
	})
}

// VariantsOf returns the IDs of the judged variants.
func VariantsOf(judgments []Judgment) []string {
	var ids []string
	for _, j := range judgments {
		ids = append(ids, j.Variant)
	}
	return ids
}
