package report

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// Keys of the metrics that reports refer to directly.
const (
	metricThroughput = results.MetricThroughput
	metricP50        = "p50-latency-ns"
	metricP99        = "p99-latency-ns"
	metricP999       = "p99.9-latency-ns"
)

const (
	// missing is shown in place of a value that does not exist.
	missing = "–"
	// ciLabel labels a confidence interval. If a result has several, they hold simultaneously at this
	// level.
	ciLabel = "95% CI"
	// minFactor is the smallest ratio that is shown as a factor (2.3x) and not as a change (+130%).
	minFactor = 2
)

// formatEquivalence returns the verdict for ratios whose intervals lie within the equivalence
// margin, such as "equivalent within 5%". The bound is the smallest whole percentage that contains
// all of the intervals.
func formatEquivalence(ratios ...stats.Estimate) string {
	const tolerance = 1e-9 // so that a rounding error doesn't turn 5% into 6%
	percent := 1.0
	for _, ratio := range ratios {
		percent = max(percent, math.Ceil(100*ratio.MaxDeviation()-tolerance))
	}
	return fmt.Sprintf("equivalent within %.0f%%", percent)
}

// formatValue formats a value of a metric. Rates get no unit, because the metric's name is the
// unit.
func formatValue(m *results.Metric, value float64) string {
	switch m.Unit {
	case results.UnitNanoseconds:
		if analysis.IsFailedLatency(m.Key, value) {
			return "failed"
		}
		return humanize.Latency(value)
	case results.UnitSeconds:
		if value < 1 {
			return humanize.Latency(value * 1e9)
		}
		return humanize.Seconds(value)
	case results.UnitBytes:
		return humanize.Bytes(value)
	case results.UnitBytesPerSecond:
		return humanize.Number(value / 1e6)
	case results.UnitFraction:
		return humanize.Percent(value)
	case results.UnitRatio:
		return humanize.Number(value)
	case results.UnitCount:
	}
	return humanize.Count(value)
}

// formatEstimate formats the center of an estimate, and marks it if it is only a bound.
func formatEstimate(m *results.Metric, e stats.Estimate) string {
	value := formatValue(m, e.Center)
	switch {
	case !e.Censored:
		return value
	case m.HigherIsBetter: // a rate, whose time is a lower bound
		return "at most " + value
	}
	return "at least " + value
}

// isRate reports whether a metric's name is also its unit, as with ops/s.
func isRate(m *results.Metric) bool {
	return m.Unit == results.UnitCount || m.Unit == results.UnitBytesPerSecond
}

// formatMetric formats an estimate with the name of its metric: "12.3k ops/s", "p99 1.25 ms".
func formatMetric(metric string, e stats.Estimate) string {
	m := results.MetricByKey(metric)
	switch {
	case analysis.IsFailedLatency(metric, e.Center):
		return "no " + m.Name
	case isRate(m):
		return formatEstimate(m, e) + " " + m.Name
	case m.Quantile > 0, m.Unit == results.UnitRatio:
		return m.Name + " " + formatEstimate(m, e)
	}
	return m.Quantity + " " + formatEstimate(m, e)
}

// formatRange formats the bounds of an estimate, without repeating their unit: "6–9 ms". It returns
// "" if there is no interval.
func formatRange(e stats.Estimate, format func(float64) string) string {
	if e.Hi <= e.Lo {
		return ""
	}
	lo := format(e.Lo)
	hi := format(e.Hi)
	if number, unit, _ := strings.Cut(lo, " "); unit != "" && strings.HasSuffix(hi, " "+unit) {
		lo = number
	}
	return lo + "–" + hi
}

// formatPercentChange formats a ratio as a signed percentage: "-86%". It shows a decimal only
// below 1%.
func formatPercentChange(ratio float64) string {
	switch percent := 100 * (ratio - 1); {
	case math.Abs(percent) < 0.05:
		return "0%"
	case math.Abs(percent) < 0.95:
		return fmt.Sprintf("%+.1f%%", percent)
	default:
		return fmt.Sprintf("%+.0f%%", percent)
	}
}

// formatDelta formats the center of a ratio: "-86%" or "2.3x".
func formatDelta(ratio stats.Estimate) string {
	if ratio.Center >= minFactor {
		return fmt.Sprintf("%.1fx", ratio.Center)
	}
	return formatPercentChange(ratio.Center)
}

// formatDeltaBounds formats the interval of a ratio in the notation of its center: "[-88%, -85%]"
// or "[2.0x, 2.6x]". It returns "" if there is no interval.
func formatDeltaBounds(ratio stats.Estimate) string {
	switch {
	case !ratio.HasInterval():
		return ""
	case ratio.Center >= minFactor:
		return fmt.Sprintf("[%.1fx, %.1fx]", ratio.Lo, ratio.Hi)
	}
	return fmt.Sprintf("[%s, %s]", formatPercentChange(ratio.Lo), formatPercentChange(ratio.Hi))
}

// formatCI formats the interval of a ratio with its label: "95% CI [-88%, -85%]".
func formatCI(ratio stats.Estimate) string { return ciLabel + " " + formatDeltaBounds(ratio) }

// formatEffect formats the change in a comparison's metric: "-86% throughput (95% CI [-88%,
// -85%])".
func formatEffect(c *analysis.Comparison) string {
	return fmt.Sprintf("%s %s (%s)", formatDelta(c.Ratio), results.MetricByKey(c.Metric).Quantity, formatCI(c.Ratio))
}

// joinNonEmpty joins the parts that are not empty.
func joinNonEmpty(separator string, parts ...string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(parts), func(s string) bool { return s == "" }), separator)
}
