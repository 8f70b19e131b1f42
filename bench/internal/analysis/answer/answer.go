package answer

import "slices"

// Answer is what a run has found out.
type Answer struct {
	// Results has one entry for each group of the design, in the same order.
	Results []Result
	// Combined reduces Results to one, with a row for each choice of settings. It is nil if they give no advice, or
	// cannot be combined.
	Combined *Result
	// Overall is Combined if a report is to lead with it, and otherwise nil.
	Overall *Result
	// Gate is the outcome of a regression gate. It is nil for other runs.
	Gate *Gate
}

// ResultOf returns the result that has the variant with the given ID, or an empty one if there is none.
func (a *Answer) ResultOf(id string) *Result {
	for i := range a.Results {
		if r := &a.Results[i]; r.indexOf(id) >= 0 {
			return r
		}
	}
	return &Result{}
}

// Row returns the row of the variant with the given ID, or an empty one if there is none.
func (a *Answer) Row(id string) *Row { return a.ResultOf(id).Row(id) }

// Subjects returns the IDs of the variants to examine, as by a diagram or a profile, among those that are
// eligible for that. They are the two sides of a deciding pair, with its baseline first: that of Overall, or
// else the one with the largest difference. A pair with a failed variant comes last. If no pair is eligible, it
// returns one variant, or nil.
func (a *Answer) Subjects(isEligible func(id string) bool) []string {
	var pairs, failures []Comparison
	var compared, others []string
	for _, r := range a.Results {
		switch {
		case r.Pair == nil:
		case r.Pair.Problem != nil:
			failures = append(failures, *r.Pair)
		default:
			pairs = append(pairs, *r.Pair)
		}
		if len(r.Rows) > 1 && r.Best != "" {
			compared = append(compared, r.Best)
		}
		others = append(others, r.Variants()...)
	}
	slices.SortStableFunc(pairs, OrderComparisons)
	if a.Overall != nil && a.Overall.Pair != nil && a.Overall.Pair.Problem == nil {
		pairs = slices.Insert(pairs, 0, *a.Overall.Pair)
	}

	for _, pair := range slices.Concat(pairs, failures) {
		if isEligible(pair.Baseline) && isEligible(pair.Variant) {
			return []string{pair.Baseline, pair.Variant}
		}
	}
	for _, id := range slices.Concat(compared, others) {
		if isEligible(id) {
			return []string{id}
		}
	}
	return nil
}
