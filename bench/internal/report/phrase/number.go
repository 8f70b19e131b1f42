package phrase

import (
	"fmt"
	"math"
	"strings"
	"time"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
)

// CILabel labels a confidence interval. If a result has several, they hold simultaneously at this
// level.
const CILabel = "95% CI"

// Equivalence returns the verdict for a ratio whose interval lies within the equivalence
// margin, such as "equivalent within 5%".
func Equivalence(ratio stats.Estimate) string { return "equivalent within " + MaxDeviation(ratio) }

// MaxDeviation formats the smallest whole percentage that contains the interval of a ratio.
func MaxDeviation(ratio stats.Estimate) string {
	const tolerance = 1e-9 // so that a rounding error doesn't turn 5% into 6%
	return fmt.Sprintf("%.0f%%", max(1, math.Ceil(100*ratio.MaxDeviation()-tolerance)))
}

// Value formats a value of a metric. Rates get no unit, because the metric's name is the
// unit.
func Value(m *results.Metric, value float64) string {
	if results.IsFailedLatency(m.Key, value) {
		return "failed"
	}
	return m.Format(value)
}

// Formatter returns a function that formats each value as [Value] does, for an axis or a range.
func Formatter(m *results.Metric) func(float64) string {
	return func(value float64) string { return Value(m, value) }
}

// Estimate formats the center of an estimate, and marks it if it is only a bound. Scattered values have their
// range instead.
func Estimate(m *results.Metric, e stats.Estimate) string {
	if e.Scattered {
		return m.Format(e.Lo) + "–" + m.Format(e.Hi)
	}
	if e.Pessimistic {
		return "at least " + m.Format(e.Center)
	}
	if (e.Censored || e.Optimistic) && !results.IsFailedLatency(m.Key, e.Center) {
		return m.FormatBound(e.Center)
	}
	return Value(m, e.Center)
}

// Slowest formats a latency from a histogram of successes: "33 ms", or "at least 60 s" if it was clamped.
func Slowest(ns int64) string {
	if results.IsClamped(ns) {
		return "at least " + humanize.Latency(ns)
	}
	return humanize.Latency(ns)
}

// IsRate reports whether a metric's name is also its unit, as with ops/s.
func IsRate(m *results.Metric) bool {
	return m.Unit == results.UnitCount || m.Unit == results.UnitBytesPerSecond
}

// Metric formats an estimate with the name of its metric: "12.3k ops/s", "p99 1.25 ms".
func Metric(metric string, e stats.Estimate) string {
	m := results.MetricByKey(metric)
	switch {
	case results.IsFailedLatency(metric, e.Center):
		return "no " + m.Name
	case IsRate(m):
		return Estimate(m, e) + " " + m.Name
	case m.Quantile > 0, m.Unit == results.UnitRatio:
		return m.Name + " " + Estimate(m, e)
	}
	return m.Quantity + " " + Estimate(m, e)
}

// Range formats the bounds of an estimate, without repeating their unit: "6–9 ms". It returns
// "" if there is no interval, if its ends print alike, or if [Estimate] has already given them.
func Range(e stats.Estimate, format func(float64) string) string {
	lo := format(e.Lo)
	hi := format(e.Hi)
	if e.Hi <= e.Lo || lo == hi || e.Scattered {
		return ""
	}
	if number, unit, _ := strings.Cut(lo, " "); unit != "" && strings.HasSuffix(hi, " "+unit) {
		lo = number
	}
	return lo + "–" + hi
}

// Delta formats the center of a ratio: "-86%", "2.3x", or "lower" if only its direction is known.
func Delta(ratio stats.Estimate) string {
	if ratio.DirectionOnly {
		return ratio.Direction()
	}
	return humanize.Delta(ratio.Center)
}

// DeltaBounds formats the interval of a ratio in the notation of its center: "[-88%, -85%]" or "[2.0x, 2.6x]". If the
// ends print alike, it says how close they are to a significant center: "within 1%". It returns "" if there is no
// interval.
func DeltaBounds(ratio stats.Estimate) string {
	if !ratio.HasInterval() || ratio.DirectionOnly {
		return ""
	}
	if bounds := humanize.DeltaBounds(ratio.Center, ratio.Lo, ratio.Hi); bounds != "" || !ratio.Significant() {
		return bounds // an equivalence has a "within" of its own
	}
	around := stats.Estimate{Lo: 1 + ratio.Lo - ratio.Center, Hi: 1 + ratio.Hi - ratio.Center} // in percentage points
	if humanize.IsFactor(ratio.Center) {
		around = stats.Estimate{Lo: ratio.Lo / ratio.Center, Hi: ratio.Hi / ratio.Center}
	}
	return "within " + MaxDeviation(around)
}

// CI labels the [DeltaBounds] of a ratio, if it has any: "95% CI [-88%, -85%]".
func CI(ratio stats.Estimate) string { return labelCI(DeltaBounds(ratio)) }

func labelCI(bounds string) string {
	if bounds == "" {
		return ""
	}
	return CILabel + " " + bounds
}

// Count formats a number of things: "12.3k".
func Count[T int | uint64](n T) string { return humanize.Count(float64(n)) }

// IntervalHeading labels intervals as what they are. With fewer than six repetitions, the interval
// of most values is the range of the observed values.
func IntervalHeading(estimates []stats.Estimate) string {
	var hasCI, hasMinMax bool
	for _, e := range estimates {
		switch {
		case !e.HasInterval():
		case e.Confidence < stats.Confidence, e.Scattered:
			hasMinMax = true
		default:
			hasCI = true
		}
	}
	switch {
	case hasCI && hasMinMax:
		return "CI or min–max"
	case hasMinMax:
		return "min–max"
	}
	return CILabel
}

// WithUnit formats the center of an estimate for a sentence that already names its metric.
func WithUnit(m *results.Metric, e stats.Estimate) string {
	if IsRate(m) {
		return Estimate(m, e) + " " + m.Name
	}
	return Estimate(m, e)
}

// Time formats a timestamp, to the minute.
func Time(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// BandHeading labels the intervals of one metric of a curve as what they are.
func BandHeading(c *answer.Curve, metric string) string {
	var estimates []stats.Estimate
	for _, p := range c.Points {
		estimates = append(estimates, p.Metrics[metric])
	}
	return IntervalHeading(estimates)
}
