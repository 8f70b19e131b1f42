package answer

import "raftlab/bench/internal/results/warning"

// Row is what a [Result] says about one variant.
type Row struct {
	// Variant is the ID of the variant.
	Variant string `json:"variant"`
	// Comparison compares it with [Result.Baseline]. It is nil for that variant, and if there is none.
	Comparison *Comparison `json:"comparison,omitempty"`

	Judgment
}

// Judgment is the advice on a variant, and its grounds.
type Judgment struct {
	// Advice is empty if the variant is no alternative to the others and has not failed.
	Advice Advice `json:"advice,omitempty"`
	// Reason is set if Advice is Undecided.
	Reason Reason `json:"reason,omitempty"`
	// Defeat is set if Advice is Avoid, under any of the loads of a combined result. It compares the variant with
	// one that beats it, by the metric in which it loses. If either is the baseline, that is the denominator.
	Defeat *Comparison `json:"defeat,omitempty"`
	// Gain and Loss are the two sides of a trade-off between metrics or loads. Both compare the variant with
	// the same rival. They are nil if the choice also involves a guarantee.
	Gain *Comparison `json:"gain,omitempty"`
	Loss *Comparison `json:"loss,omitempty"`
	// MayLoseTo has the IDs of the variants that may be better, if these are all that leaves it undecided.
	MayLoseTo []string `json:"-"`
	// Warning is set if Reason is ReasonNotComparable.
	Warning *warning.Warning `json:"warning,omitempty"`
	// Problem is set if Advice is Failed, and if Reason is ReasonUnmeasured.
	Problem *Problem `json:"problem,omitempty"`
}

// Advice says what to do about a variant.
type Advice string

// The kinds of advice.
const (
	Use       Advice = "use"       // no other variant is better by more than [stats.EquivalenceMargin]
	Avoid     Advice = "avoid"     // it is clearly worse than another, and in nothing better
	Undecided Advice = "undecided" // the run can neither recommend it nor advise against it
	Failed    Advice = "failed"    // it cannot handle the load
)

// Reason says why a variant is undecided.
type Reason string

// The reasons to leave a variant undecided.
const (
	ReasonImprecise      Reason = "imprecise"           // a confidence interval is too wide
	ReasonFewRepetitions Reason = "too-few-repetitions" // there is no confidence interval
	ReasonUnmeasured     Reason = "unmeasured"          // it has no valid trial
	ReasonNotComparable  Reason = "not-comparable"      // a warning invalidates a comparison
	ReasonRivalUnknown   Reason = "rival-unknown"       // a variant that cannot be compared may be better
	ReasonTradeOff       Reason = "trade-off"           // it differs in guarantees, or wins only in some respects
	ReasonUnexercised    Reason = "unexercised"         // the load cannot tell it from another variant
	ReasonNotASetting    Reason = "not-a-setting"       // it changes the hardware, the load or the design
	ReasonChance         Reason = "chance"              // it may have escaped the baseline's failure by luck
	ReasonNotEveryLoad   Reason = "not-every-load"      // it is good, but was not measured under every load
)

// VariantsOf returns the IDs of the variants of some rows.
func VariantsOf(rows []Row) []string {
	var ids []string
	for _, row := range rows {
		ids = append(ids, row.Variant)
	}
	return ids
}
