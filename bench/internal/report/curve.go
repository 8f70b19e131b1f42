package report

import (
	"slices"

	"raftlab/bench/internal/analysis/answer"
)

// CurveOf returns the curve of a tuned setting on which all variants of a result lie, or nil.
func (r *Report) CurveOf(result *answer.Result) *answer.Curve {
	for i := range r.Summary.Curves {
		if c := &r.Summary.Curves[i]; c.Covers(result.Variants()) && c.IsTuned {
			return c
		}
	}
	return nil
}

// IsSideCurve reports whether a curve runs over a condition, such as the load, in a run that
// compares something else. The page collapses such a curve.
func IsSideCurve(r *Report, c *answer.Curve) bool {
	isUncovered := func(result answer.Result) bool {
		covers := func(other answer.Curve) bool { return other.Covers(result.Variants()) }
		return !slices.ContainsFunc(r.Summary.Curves, covers)
	}
	return !c.IsTuned && slices.ContainsFunc(r.Answer.Results, isUncovered)
}
