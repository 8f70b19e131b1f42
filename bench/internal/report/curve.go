package report

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/judge"
	"raftlab/bench/internal/param"
	"raftlab/bench/internal/report/phrase"
)

// CurveOf returns the curve of a tuned setting on which all variants of a result lie, or nil.
func (r *Report) CurveOf(result *judge.Result) *analysis.Curve {
	for i := range r.Summary.Curves {
		if c := &r.Summary.Curves[i]; c.Covers(result.Variants()) && c.IsTuned {
			return c
		}
	}
	return nil
}

// curveTitle names a curve by its setting and conditions.
func curveTitle(r *Report, c *analysis.Curve) string {
	variants := r.variantsOf(c)
	settings := param.Select(c.Conditions, r.headingAxes(r.Run.Experiment.Axes, variants)...).Flags()
	return phrase.Join(" with ", "By "+c.Setting, r.withKindOfTime(settings, variants))
}

// isSideCurve reports whether a curve runs over a condition, such as the load, in a run that
// compares something else. The terminal omits such a curve, and the page collapses it.
func isSideCurve(r *Report, c *analysis.Curve) bool {
	isUncovered := func(result judge.Result) bool {
		covers := func(other analysis.Curve) bool { return other.Covers(result.Variants()) }
		return !slices.ContainsFunc(r.Summary.Curves, covers)
	}
	return !c.IsTuned && slices.ContainsFunc(r.Answer.Results, isUncovered)
}

// curveBaseline returns the ID of the variant with which all other points of a curve are compared,
// or "" if there is none.
func curveBaseline(r *Report, c *analysis.Curve) string {
	baseline := ""
	for _, p := range c.Points {
		id := cmp.Or(r.ComparisonOf(p.Variant).Baseline, p.Variant)
		if baseline != "" && id != baseline {
			return ""
		}
		baseline = id
	}
	return baseline
}

// PlottedValue returns a point's value of a metric, or 0 if it has none that could be drawn.
func PlottedValue(p *analysis.CurvePoint, metric string) float64 {
	if value := p.Metrics[metric].Center; !analysis.IsFailedLatency(metric, value) {
		return value
	}
	return 0
}
