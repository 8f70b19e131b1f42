// Package humanize formats numbers and lists for people to read.
//
// The progress lines and the reports share it, so a value looks the same in both.
package humanize

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Number formats x with two or three significant digits, and never in exponent notation.
func Number(x float64) string {
	switch abs := math.Abs(x); {
	case abs >= 99.95:
		return strconv.FormatFloat(x, 'f', 0, 64)
	case abs < 0.0995 && x != 0:
		return strconv.FormatFloat(x, 'f', 3, 64)
	case abs < 1:
		return strconv.FormatFloat(x, 'g', 2, 64)
	}
	return strconv.FormatFloat(x, 'g', 3, 64)
}

// Count formats a count or a rate with an SI prefix: "812", "12.3k", "1.4M".
func Count(x float64) string { return scale(x, 1000, "", "k", "M", "G") }

// Latency formats a [time.Duration] or a number of nanoseconds: "812 µs", "1.25 ms".
func Latency[T ~int64 | float64](ns T) string {
	return scale(float64(ns), 1000, " ns", " µs", " ms", " s")
}

// Bytes formats a size in binary units: "3 MiB".
func Bytes(n float64) string { return scale(n, 1024, " B", " KiB", " MiB", " GiB") }

// Bandwidth formats bytes per second in decimal units, as links and disks are rated: "125 MB/s".
func Bandwidth(n float64) string { return scale(n, 1000, " B/s", " kB/s", " MB/s", " GB/s") }

// Seconds formats a duration that is given in seconds: "0.4 s", "1m40s", "2m".
func Seconds(seconds float64) string {
	if seconds < 60 {
		return Number(seconds) + " s"
	}
	whole := int(math.Round(seconds))
	if whole%60 == 0 {
		return fmt.Sprintf("%dm", whole/60)
	}
	return fmt.Sprintf("%dm%ds", whole/60, whole%60)
}

// Percent formats a fraction as a percentage, with one decimal below 10%: "63%", "0.4%".
func Percent(fraction float64) string {
	percent := 100 * fraction
	if percent >= 9.95 || percent == 0 {
		return strconv.FormatFloat(percent, 'f', 0, 64) + "%"
	}
	return strconv.FormatFloat(math.Round(10*percent)/10, 'f', -1, 64) + "%"
}

// scale formats x in the largest of the units that fits. Each unit is base times the previous one.
func scale(x, base float64, units ...string) string {
	for math.Abs(x) >= base-0.5 && len(units) > 1 {
		x /= base
		units = units[1:]
	}
	return Number(x) + units[0]
}

// List joins items as an English list: "a, b and c".
func List(items []string) string { return list(items, "and") }

// Alternatives is like [List], but for items of which one is to be chosen: "a, b or c".
func Alternatives(items []string) string { return list(items, "or") }

func list(items []string, conjunction string) string {
	if len(items) < 2 {
		return strings.Join(items, "")
	}
	last := len(items) - 1
	return strings.Join(items[:last], ", ") + " " + conjunction + " " + items[last]
}

// ShortList is like [List], but names at most limit items and counts the rest: "a, b and 3 more".
func ShortList(items []string, limit int) string {
	if omitted := len(items) - limit; omitted > 0 {
		items = append(slices.Clone(items[:limit]), fmt.Sprintf("%d more", omitted))
	}
	return List(items)
}

// Plural formats a count with a regular English noun: "1 core", "2 cores".
func Plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// Integer formats n exactly, with a comma between groups of three digits, as in "4,000".
func Integer(n uint64) string {
	if n < 1000 {
		return strconv.FormatUint(n, 10)
	}
	return fmt.Sprintf("%s,%03d", Integer(n/1000), n%1000)
}

// PercentDown formats a fraction as a percentage. It rounds down, so that 100% means all.
func PercentDown(fraction float64) string {
	return fmt.Sprintf("%g%%", math.Floor(1000*fraction)/10)
}

// minFactor is the smallest ratio that is shown as a factor (2.3x) and not as a change (+130%).
// It includes those that would be rounded to +100%.
const minFactor = 1.995

// IsFactor reports whether [Delta] formats a ratio as a factor.
func IsFactor(ratio float64) bool { return ratio >= minFactor }

// Factor formats a ratio as a factor: "2.3x".
func Factor(ratio float64) string { return fmt.Sprintf("%.1fx", ratio) }

// Delta formats a ratio: "-86%" or "2.3x".
func Delta(ratio float64) string {
	if IsFactor(ratio) {
		return Factor(ratio)
	}
	return PercentChange(ratio)
}

// DeltaBounds formats the bounds of a ratio in its notation: "[-88%, -85%]" or "[2.0x, 2.6x]". It returns ""
// if they print alike.
func DeltaBounds(ratio, lo, hi float64) string {
	if IsFactor(ratio) {
		return Bounds(Factor(lo), Factor(hi))
	}
	return Bounds(PercentChange(lo), PercentChange(hi))
}

// Bounds puts the formatted ends of an interval in brackets. It returns "" if they are alike, because such an
// interval only repeats its center.
func Bounds(lo, hi string) string {
	if lo == hi {
		return ""
	}
	return "[" + lo + ", " + hi + "]"
}

// PercentChange formats a ratio as a signed percentage: "-86%". It shows a decimal only
// below 1%, and where rounding would suggest that nothing is left.
func PercentChange(ratio float64) string {
	switch percent := 100 * (ratio - 1); {
	case math.Abs(percent) < 0.05:
		return "0%"
	case math.Abs(percent) < 0.95:
		return fmt.Sprintf("%+.1f%%", percent)
	case ratio > 0 && percent <= -99.5:
		return fmt.Sprintf("%+.1f%%", max(percent, -99.9))
	default:
		return fmt.Sprintf("%+.0f%%", percent)
	}
}

// SuggestedDuration rounds a number of seconds for use in a flag. A window that was fitted to a
// time budget is not a round number.
func SuggestedDuration(seconds float64) time.Duration {
	const step = 100 * time.Millisecond
	return max(step, time.Duration(seconds*float64(time.Second)).Round(step))
}

// Round rounds a number to three significant digits.
func Round(x float64) float64 {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(x, 'g', 3, 64), 64)
	return rounded
}
