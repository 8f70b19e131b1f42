package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// CurveOf returns the curve that compares exactly the variants of a result, or nil.
func (r *Report) CurveOf(result *analysis.Result) *analysis.Curve {
	if !result.SeeksBest() {
		return nil
	}
	for i := range r.Summary.Curves {
		if c := &r.Summary.Curves[i]; c.Covers(result) && ConcludeCurve(c) != "" {
			return c
		}
	}
	return nil
}

// curveTitle names a curve by its setting and conditions.
func curveTitle(run *results.Run, c *analysis.Curve) string {
	return phrase.Join(" with ", "By "+c.Setting, phrase.Settings(c.Conditions, run.Experiment.Axes))
}

// ConcludeCurve states the plateau of a curve, whether its best value is the largest or smallest one tried,
// and what a simulation leaves out. It returns "" if users do not tune the setting, or if no value has a
// bound.
func ConcludeCurve(c *analysis.Curve) string {
	conclusion := concludePlateau(c)
	if c.Plateau != nil && c.Edge != nil {
		conclusion = phrase.Join(" ", conclusion, DescribeEdges(*c.Edge))
	}
	if c.Simulated && conclusion != "" {
		conclusion += " " + CPUCaveat(c.IsTie())
	}
	return conclusion
}

func concludePlateau(c *analysis.Curve) string {
	best := c.Point(c.Best)
	if best == nil || best.MaxLoss == nil {
		return ""
	}
	metric := results.MetricByKey(c.Metrics[0])
	estimate := best.Metrics[metric.Key]
	value := phrase.Metric(metric.Key, estimate)
	name := phrase.Setting(c.Setting, best.Value)
	switch {
	case c.Unexercised != nil:
		return concludeUnexercisedCurve(c)
	case c.Plateau == nil:
		return fmt.Sprintf("Inconclusive: %s measured best (%s), but could be up to %s worse than another value.",
			name, value, formatBound(*best.MaxLoss))
	case c.IsTie():
		return ConcludeTie(formatPlateau(c), metric.Key, estimate)
	case c.Plateau.MaxLoss == 0:
		return fmt.Sprintf("%s has the best %s (%s).", formatPlateau(c), metric.Quantity, phrase.WithUnit(metric, estimate))
	case slices.Equal(c.Plateau.Values, []string{best.Value}):
		return fmt.Sprintf("%s measured best (%s), and is at most %s worse than any other value.",
			name, value, formatBound(c.Plateau.MaxLoss))
	}
	verb := "are"
	if len(c.Plateau.Values) == 1 {
		verb = "is"
	}
	return fmt.Sprintf("%s %s within %s of the best %s (%s).",
		formatPlateau(c), verb, formatBound(c.Plateau.MaxLoss), metric.Quantity, phrase.WithUnit(metric, estimate))
}

// formatBound formats an upper bound as a whole percentage, rounded up.
func formatBound(fraction float64) string { return fmt.Sprintf("%.0f%%", math.Ceil(100*fraction)) }

func formatPlateau(c *analysis.Curve) string { return formatCurveValues(c, c.Plateau.Values) }

// formatCurveValues names some values of a curve with their setting: "chunk-size=64KiB to 1MiB".
func formatCurveValues(c *analysis.Curve, values []string) string {
	return listCurveValues(c, values, phrase.Setting, humanize.List)
}

// listCurveValues gives some values of a curve as a range if they are neighbors, and as a list
// otherwise.
func listCurveValues(
	c *analysis.Curve, values []string, formatFirst func(name, value string) string, list func([]string) string,
) string {
	indexOf := func(value string) int {
		return slices.IndexFunc(c.Points, func(p analysis.CurvePoint) bool { return p.Value == value })
	}
	last := len(values) - 1
	if last > 0 && indexOf(values[last])-indexOf(values[0]) == last {
		return formatFirst(c.Setting, values[0]) + " to " + values[last]
	}
	return list(append([]string{formatFirst(c.Setting, values[0])}, values[1:]...))
}

// explainCurve returns one sentence for each slope of a curve.
func explainCurve(r *Report, c *analysis.Curve) []string {
	var sentences []string
	for i := range c.Slopes {
		slope := &c.Slopes[i]
		loss := &slope.Comparison
		sentences = append(sentences, fmt.Sprintf("%s (%s vs. %s): %s",
			phrase.Setting(c.Setting, c.Point(loss.Variant).Value), phrase.Delta(loss.Ratio), c.Point(c.Best).Value,
			formatCause(r, c, slope)))
	}
	return sentences
}

// formatCause gives the cause of a slope together with the measurements that show it.
func formatCause(r *Report, c *analysis.Curve, slope *analysis.Slope) string {
	change := func(format func(float64) string, from, to float64) string {
		return "from " + format(from) + " to " + format(to)
	}
	cpuMetric := results.MetricLeaderCPU
	unit := "operation"
	if slices.Contains(c.Metrics, results.MetricLeaderCPUPerMB) {
		cpuMetric = results.MetricLeaderCPUPerMB
		unit = "MB"
	}
	cpuOf := func(id string) float64 { return c.Point(id).Metrics[cpuMetric].Center }
	cpu := fmt.Sprintf("leader CPU per %s rises %s",
		unit, change(humanize.Latency[float64], cpuOf(c.Best), cpuOf(slope.Comparison.Variant)))
	best := &slope.Best
	worst := &slope.Worst

	switch slope.Cause {
	case analysis.CauseRoundTrips:
		return fmt.Sprintf("each message waits for a round trip (one every %s), and messages per write rise %s.",
			humanize.Latency(worst.MessageIntervalNs), change(humanize.Count, best.Messages, worst.Messages))
	case analysis.CauseWireBytes:
		return fmt.Sprintf("each write puts %s more bytes on the saturated link.",
			humanize.Percent(worst.WireBytes/best.WireBytes-1))
	case analysis.CauseLinger:
		return fmt.Sprintf("lingering adds latency; the wait in the proposal queue rises %s.",
			change(humanize.Latency[float64], best.QueueNs, worst.QueueNs))
	case analysis.CauseBatches:
		return fmt.Sprintf("%s as writes per batch fall %s.", cpu, change(humanize.Count, best.BatchCount, worst.BatchCount))
	case analysis.CauseMessages:
		return fmt.Sprintf("%s as messages per write rise %s.", cpu, change(humanize.Count, best.Messages, worst.Messages))
	case analysis.CauseCPU:
		return cpu + "."
	case analysis.CauseStage:
		return formatAttribution(r, slope.Attribution)
	}
	return "the metrics of this run do not show the cause."
}

// isSideCurve reports whether a curve runs over a condition, such as the load, in a run that
// compares something else. The terminal omits such a curve, and the page collapses it.
func isSideCurve(summary *analysis.Summary, c *analysis.Curve) bool {
	isUncovered := func(result analysis.Result) bool {
		return !slices.ContainsFunc(summary.Curves, func(other analysis.Curve) bool { return other.Covers(&result) })
	}
	return c.Best == "" && slices.ContainsFunc(summary.Results, isUncovered)
}

// curveBaseline returns the ID of the variant with which all other points of a curve are compared,
// or "" if there is none.
func curveBaseline(r *Report, c *analysis.Curve) string {
	baseline := ""
	for _, p := range c.Points {
		id := cmp.Or(r.Variant(p.Variant).Baseline, p.Variant)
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
