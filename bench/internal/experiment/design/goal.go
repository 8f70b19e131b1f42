package design

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/eventscript"
	"raftlab/bench/internal/results/param"
)

// goalOf returns the goal of a group.
func (p *planner) goalOf(variants []*results.Variant) results.Goal {
	goal := results.Goal{Purpose: p.purposeOf(variants), Metric: cmp.Or(p.Metric, results.MetricAuto)}
	switch {
	case p.Kind == results.RunRateCurve:
		goal.Axis = param.Rate.Name
	case goal.Purpose == results.PurposeSaturate:
		goal.Axis = p.sweepAxis
	}

	isAboutCatchUp := holdsForEvents(variants, eventscript.Script.IsAboutCatchUp)
	showsUsage := goal.Metric == results.MetricPeakMemory
	if goal.Metric == results.MetricAuto {
		goal.Metric = p.defaultMetric(variants, isAboutCatchUp)
		goal.WeighsSideEffects = goal.Metric != results.MetricP99 && p.Kind != results.RunGate
		showsUsage = p.isSingleLoad() // its report has both the load and the catch-up
	}
	switch {
	case goal.Metric == results.MetricCatchUp:
		goal.Focus = results.FocusCatchUpTime
	case isAboutCatchUp && showsUsage:
		goal.Focus = results.FocusCatchUpUsage
	}
	return goal
}

func (p *planner) purposeOf(variants []*results.Variant) results.Purpose {
	switch {
	case p.Kind == results.RunGate:
		return results.PurposeGate
	case p.Kind == results.RunRateCurve, len(variants) == 1:
		return results.PurposeDescribe
	case p.sweepAxis != "":
		return results.PurposeSaturate
	case p.IsDescriptive, p.comparesStores:
		return results.PurposeDescribe
	}
	return results.PurposeChoose
}

// isSingleLoad reports whether the run has one variant, and will get no others.
func (p *planner) isSingleLoad() bool {
	return len(p.variants) == 1 && p.Kind != results.RunExplanation
}

// defaultMetric returns the metric that tells the variants of a group apart, if the user has chosen none.
func (p *planner) defaultMetric(variants []*results.Variant, isAboutCatchUp bool) string {
	// A sweep is about the load itself, and a gate must not miss a slower one.
	isAboutLoad := p.isSingleLoad() || p.sweepAxis != "" || p.Kind == results.RunGate
	isClosedLoop := func(v *results.Variant) bool { return v.Rate() == 0 }
	hasEmptyValues := func(v *results.Variant) bool { return v.Has(param.ValueSize.With("0")) }
	switch {
	case !isAboutLoad && isAboutCatchUp:
		return results.MetricCatchUp
	case !isAboutLoad && holdsForEvents(variants, eventscript.Script.IsAboutDowntime):
		return results.MetricDowntime
	case !slices.ContainsFunc(variants, isClosedLoop): // their throughput only shows whether they kept up
		return results.MetricP99
	case p.ThroughputUnit != "":
		return p.ThroughputUnit
	case p.sweepAxis == param.ValueSize.Name && !slices.ContainsFunc(variants, hasEmptyValues):
		return results.MetricBytesPerSecond // in operations, every sweep would saturate at its smallest size
	}
	return results.MetricThroughput
}

// holdsForEvents reports whether each variant has events, of which something holds.
func holdsForEvents(variants []*results.Variant, holds func(s eventscript.Script, voters int) bool) bool {
	for _, v := range variants {
		voters := param.Nodes.Of(v.Config) // without it, any fault may cost the quorum
		if !v.HasEvents() || !holds(param.Events.Of(v.Config), voters) {
			return false
		}
	}
	return true
}
