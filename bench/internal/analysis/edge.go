package analysis

import (
	"slices"

	"raftlab/bench/internal/results"
)

// Edge says that a recommended value of an ordered setting is the largest or the smallest one that
// the run tried, so that a better one may lie beyond it.
type Edge struct {
	// Setting is the name of the setting, and Value is the recommended value.
	Setting, Value string
	// IsLargest tells the largest value from the smallest.
	IsLargest bool
}

// edgesOf returns the edges at which a result's advice lies.
func (a *Analyzer) edgesOf(r *Result) []Edge {
	if len(r.Advice.Good) == 0 {
		return nil
	}
	recommendsChange := r.Best != r.Baseline
	best := a.samples[r.Best]
	var edges []Edge
	for _, axis := range a.Run.Experiment.Axes {
		if recommendsChange && !differIn(axis, &best.Variant, &a.samples[r.Baseline].Variant) {
			continue // the advice does not mention it
		}
		if edge := a.edgeOf(r, axis); edge != nil {
			edges = append(edges, *edge)
		}
	}
	return edges
}

// edgeOf returns the edge of an axis at which the best variant lies. It returns nil if there is none,
// if the metric has leveled off before it, or if it is a limit that the load did not reach.
func (a *Analyzer) edgeOf(r *Result, axis string) *Edge {
	if !a.isTunable(axis) {
		return nil
	}
	best := a.samples[r.Best]
	points := a.pointsThrough(axis, &best.Variant)
	points = slices.CompactFunc(points, func(p, q CurvePoint) bool { return p.X == q.X })
	if len(points) < 2 || startsWithSpecialZero(points) {
		return nil
	}

	edge := &Edge{Setting: axis, Value: settingOf(&best.Variant, axis)}
	var neighbor CurvePoint
	switch last := len(points) - 1; edge.Value {
	case points[0].Value:
		neighbor = points[1]
	case points[last].Value:
		neighbor = points[last-1]
		edge.IsLargest = true
	default:
		return nil
	}
	if neighbor.X == 0 { // the run only turned something on
		return nil
	}
	if edge.IsLargest && a.isUnreached(axis, &best.Variant, &a.samples[neighbor.Variant].Variant) {
		return nil
	}
	isLevel := slices.Contains(VariantsOf(r.Advice.UndecidedFor(ReasonUnexercised)), neighbor.Variant)
	if isLevel || !slices.Contains(VariantsOf(slices.Concat(r.Advice.Avoid, r.Advice.Undecided)), neighbor.Variant) {
		return nil
	}
	return edge
}

// pointsThrough returns the variants that differ from v at most in an axis, sorted by it.
func (a *Analyzer) pointsThrough(axis string, v *results.Variant) []CurvePoint {
	aligned := slices.DeleteFunc(a.Run.MeasuredVariants(), func(other *results.Variant) bool {
		return !a.differOnlyIn(axis, other, v)
	})
	return sortedPoints(axis, aligned)
}
