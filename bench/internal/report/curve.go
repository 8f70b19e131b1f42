package report

import (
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
