package report

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// CurveOf returns the curve of a tuned setting on which all variants of a result lie, or nil.
func (r *Report) CurveOf(result *analysis.Result) *analysis.Curve {
	for i := range r.Summary.Curves {
		if c := &r.Summary.Curves[i]; c.Covers(result) && c.Peak != "" {
			return c
		}
	}
	return nil
}

// curveTitle names a curve by its setting and conditions.
func curveTitle(r *Report, c *analysis.Curve) string {
	variants := r.variantsOf(c)
	settings := phrase.Settings(c.Conditions, r.headingAxes(r.Run.Experiment.Axes, variants))
	return phrase.Join(" with ", "By "+c.Setting, r.withKindOfTime(settings, variants))
}

// explainCurve returns one sentence for each slope of a curve.
func explainCurve(r *Report, c *analysis.Curve) []string {
	var sentences []string
	for i := range c.Slopes {
		slope := &c.Slopes[i]
		loss := &slope.Comparison
		sentences = append(sentences, fmt.Sprintf("%s (%s vs. %s): %s",
			phrase.Setting(c.Setting, c.Point(loss.Variant).Value), phrase.Delta(loss.Ratio), c.Point(c.Peak).Value,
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
		unit, change(humanize.Latency[float64], cpuOf(c.Peak), cpuOf(slope.Comparison.Variant)))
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
	return c.Peak == "" && slices.ContainsFunc(summary.Results, isUncovered)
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
