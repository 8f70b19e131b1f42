package phrase

import (
	"fmt"
	"math"
	"strings"
	"time"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

const (
	// CILabel labels a confidence interval. If a result has several, they hold simultaneously at this
	// level.
	CILabel = "95% CI"
	// minFactor is the smallest ratio that is shown as a factor (2.3x) and not as a change (+130%).
	minFactor = 2
)

// Equivalence returns the verdict for ratios whose intervals lie within the equivalence
// margin, such as "equivalent within 5%". The bound is the smallest whole percentage that contains
// all of the intervals.
func Equivalence(ratios ...stats.Estimate) string {
	const tolerance = 1e-9 // so that a rounding error doesn't turn 5% into 6%
	percent := 1.0
	for _, ratio := range ratios {
		percent = max(percent, math.Ceil(100*ratio.MaxDeviation()-tolerance))
	}
	return fmt.Sprintf("equivalent within %.0f%%", percent)
}

// Value formats a value of a metric. Rates get no unit, because the metric's name is the
// unit.
func Value(m *results.Metric, value float64) string {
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

// Estimate formats the center of an estimate, and marks it if it is only a bound.
func Estimate(m *results.Metric, e stats.Estimate) string {
	value := Value(m, e.Center)
	switch {
	case !e.Censored:
		return value
	case m.HigherIsBetter: // a rate, whose time is a lower bound
		return "at most " + value
	}
	return "at least " + value
}

// IsRate reports whether a metric's name is also its unit, as with ops/s.
func IsRate(m *results.Metric) bool {
	return m.Unit == results.UnitCount || m.Unit == results.UnitBytesPerSecond
}

// Metric formats an estimate with the name of its metric: "12.3k ops/s", "p99 1.25 ms".
func Metric(metric string, e stats.Estimate) string {
	m := results.MetricByKey(metric)
	switch {
	case analysis.IsFailedLatency(metric, e.Center):
		return "no " + m.Name
	case IsRate(m):
		return Estimate(m, e) + " " + m.Name
	case m.Quantile > 0, m.Unit == results.UnitRatio:
		return m.Name + " " + Estimate(m, e)
	}
	return m.Quantity + " " + Estimate(m, e)
}

// Range formats the bounds of an estimate, without repeating their unit: "6–9 ms". It returns
// "" if there is no interval.
func Range(e stats.Estimate, format func(float64) string) string {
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

// PercentChange formats a ratio as a signed percentage: "-86%". It shows a decimal only
// below 1%.
func PercentChange(ratio float64) string {
	switch percent := 100 * (ratio - 1); {
	case math.Abs(percent) < 0.05:
		return "0%"
	case math.Abs(percent) < 0.95:
		return fmt.Sprintf("%+.1f%%", percent)
	default:
		return fmt.Sprintf("%+.0f%%", percent)
	}
}

// Delta formats the center of a ratio: "-86%" or "2.3x".
func Delta(ratio stats.Estimate) string {
	if ratio.Center >= minFactor {
		return fmt.Sprintf("%.1fx", ratio.Center)
	}
	return PercentChange(ratio.Center)
}

// DeltaBounds formats the interval of a ratio in the notation of its center: "[-88%, -85%]"
// or "[2.0x, 2.6x]". It returns "" if there is no interval.
func DeltaBounds(ratio stats.Estimate) string {
	switch {
	case !ratio.HasInterval():
		return ""
	case ratio.Center >= minFactor:
		return fmt.Sprintf("[%.1fx, %.1fx]", ratio.Lo, ratio.Hi)
	}
	return fmt.Sprintf("[%s, %s]", PercentChange(ratio.Lo), PercentChange(ratio.Hi))
}

// CI formats the interval of a ratio with its label: "95% CI [-88%, -85%]".
func CI(ratio stats.Estimate) string { return CILabel + " " + DeltaBounds(ratio) }

// Count formats a number of things: "12.3k".
func Count[T int | uint64](n T) string { return humanize.Count(float64(n)) }

// SuggestedDuration rounds a number of seconds for use in a flag. A window that was fitted to a
// time budget is not a round number.
func SuggestedDuration(seconds float64) time.Duration {
	const step = 100 * time.Millisecond
	return max(step, time.Duration(seconds*float64(time.Second)).Round(step))
}

// IntervalHeading labels intervals as what they are. A median of fewer than six repetitions has no
// 95% confidence interval, so its interval is the range of the observed values.
func IntervalHeading(estimates []stats.Estimate) string {
	var hasCI, hasMinMax bool
	for _, e := range estimates {
		switch {
		case !e.HasInterval():
		case e.Confidence < stats.Confidence:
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
