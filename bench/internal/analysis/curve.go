package analysis

import (
	"cmp"
	"maps"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/xslices"
	"raftlab/kv/setting"
)

// minCurvePoints is the number of values that an experiment must give a setting for a curve.
const minCurvePoints = 3

// Curves returns a curve for each ordered setting and each combination of the other axes under
// which the experiment gives that setting enough values.
func (a *Analyzer) Curves() []answer.Curve {
	var curves []answer.Curve
	for _, axis := range a.Run.Experiment.Axes {
		var lines [][]answer.CurvePoint
		remaining := a.Run.MeasuredVariants()
		for len(remaining) > 0 {
			first := remaining[0]
			isAligned := func(v *results.Variant) bool { return a.differOnlyIn(axis, v, first) }
			aligned := xslices.Filter(remaining, isAligned)
			remaining = xslices.Without(remaining, aligned...)
			if points := orderedPoints(axis, aligned); points != nil {
				lines = append(lines, points)
			}
		}
		// The curves of a setting share a chart, so they need the same units.
		perMB := slices.ContainsFunc(slices.Concat(lines...), a.hasLargeValues)
		for _, points := range lines {
			curves = append(curves, a.newCurve(axis, points, perMB))
		}
	}
	return curves
}

func (a *Analyzer) hasLargeValues(p answer.CurvePoint) bool {
	v := a.samples[p.Variant]
	return v.Worked() &&
		v.Estimate(results.MetricBytesPerSecond).Center >= results.MinLargeValue*v.Estimate(results.MetricThroughput).Center
}

// differOnlyIn reports whether two variants agree on all axes but one.
func (a *Analyzer) differOnlyIn(axis string, v, w *results.Variant) bool {
	return !slices.ContainsFunc(a.Run.Experiment.Axes, func(other string) bool {
		return other != axis && v.DiffersIn(other, w)
	})
}

// sortedPoints sorts variants by their value of an axis. It returns nil if the setting has no order. It
// leaves out a size, count or rate of 0, which stands for "unlimited" or "automatic". Only a fraction can be 0.
func sortedPoints(axis string, variants []*results.Variant) []answer.CurvePoint {
	var points []answer.CurvePoint
	for _, v := range variants {
		f := v.Field(axis)
		if x, ok := f.Number(); ok {
			points = append(points, answer.CurvePoint{Variant: v.ID, Value: f.Value, X: x, Metrics: map[string]stats.Estimate{}})
		}
	}
	slices.SortStableFunc(points, func(a, b answer.CurvePoint) int { return cmp.Compare(a.X, b.X) })
	if len(points) > 0 && points[0].Value == "0" && points[len(points)-1].X > 1 {
		return points[1:]
	}
	return points
}

// orderedPoints returns the points of a curve over an axis. It returns nil if the setting has no
// order, or if the experiment gives it too few values.
func orderedPoints(axis string, variants []*results.Variant) []answer.CurvePoint {
	points := sortedPoints(axis, variants)
	chosen := map[string]bool{}
	for _, v := range variants {
		isPoint := slices.ContainsFunc(points, func(p answer.CurvePoint) bool { return p.Variant == v.ID })
		if value := v.Params[axis]; isPoint && value != "" {
			chosen[value] = true
		}
	}
	if len(chosen) < minCurvePoints {
		return nil
	}
	return points
}

// newCurve estimates the metrics of the points.
func (a *Analyzer) newCurve(axis string, points []answer.CurvePoint, perMB bool) answer.Curve {
	c := answer.Curve{Setting: axis, Conditions: map[string]string{}, Points: points}
	var working []*Samples
	for _, p := range points {
		v := a.samples[p.Variant]
		maps.Copy(c.Conditions, v.Variant.Params)
		if v.Worked() {
			working = append(working, v)
		}
	}
	delete(c.Conditions, axis)

	first := &a.samples[points[0].Variant].Variant
	c.Simulated = first.IsSimulated()
	group := a.Run.Design.GroupOf(first.ID)
	_, isCondition := group.Conditions[axis]
	c.IsTuned = !isCondition && !param.IsWorkload(axis)
	primary := a.PrimaryMetric(group)
	c.Metrics = curveMetrics(primary, perMB)
	if slices.Contains(param.AppendLimits, setting.NameOf(axis)) { // the appends need not be full
		c.Metrics = slices.Insert(c.Metrics, 1, results.MetricEntriesPerAppend)
	}
	for _, v := range working {
		for _, metric := range c.Metrics {
			if e := v.Estimate(metric); e.N > 0 {
				c.Point(v.Variant.ID).Metrics[metric] = e
			}
		}
	}
	return c
}

// curveMetrics returns the primary metric, followed by throughput, p99 latency, the leader's CPU
// time and peak memory. If the primary metric is about small requests, the cost to the large ones
// replaces the p99 of all.
func curveMetrics(primary string, perMB bool) []string {
	throughput := results.MetricThroughput
	cpu := results.MetricLeaderCPU
	if primary == results.MetricBytesPerSecond || perMB {
		throughput = results.MetricBytesPerSecond
		cpu = results.MetricLeaderCPUPerMB
	}
	if primary == results.MetricThroughput {
		primary = throughput
	}
	others := []string{throughput, results.MetricP99, cpu, results.MetricPeakMemory}
	if cost := results.CostToLarge(primary); cost != "" {
		others = []string{cost, cpu, throughput, results.MetricPeakMemory}
	}
	return append([]string{primary}, xslices.Without(others, primary)...)
}
