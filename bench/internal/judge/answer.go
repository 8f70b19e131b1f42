// Package judge answers the question of a run. It is the only place that decides which variants to use and
// which to avoid, and which two of them a report shows.
//
// [Decide] returns one [Result] for each group of the run's [results.Design]. A result has a [Row] for each
// variant, with its comparison with the baseline and its judgment, and one deciding pair. [Combine] reduces the
// results of several loads to one more. The conclusion, the tables, the sequence diagram, the profiles, CSV,
// JSON and the summary of the overview all read these values, and none compares variants again.
//
// Package analysis supplies the estimates. Nothing here words them.
package judge

import (
	"slices"

	"raftlab/bench/internal/analysis"
)

// Answer is what a run has found out.
type Answer struct {
	// Results has one entry for each group of the design, in the same order.
	Results []Result
	// Overall is the result of [Combine], if the run's study has asked for it.
	Overall *Result
	// Gate is the outcome of a regression gate. It is nil for other runs.
	Gate *Gate
}

// Decide returns the answer to the design of a run.
func Decide(a *analysis.Analyzer) Answer {
	var answer Answer
	for i := range a.Run.Design.Groups {
		answer.Results = append(answer.Results, newJudge(a, &a.Run.Design.Groups[i]).decide())
	}
	return answer
}

// ResultOf returns the result that has the variant with the given ID, or an empty one if there is none.
func (a *Answer) ResultOf(id string) *Result {
	for i := range a.Results {
		if r := &a.Results[i]; slices.Contains(r.Variants(), id) {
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
	var pairs, failures []analysis.Comparison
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
	slices.SortStableFunc(pairs, analysis.OrderComparisons)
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
