package analysis

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// Digits shows a number with two or three significant digits, never in powers.
func Digits(v float64) string {
	switch a := math.Abs(v); {
	case a >= 99.95:
		return strconv.FormatFloat(v, 'f', 0, 64)
	case a < 0.0995 && v != 0:
		return strconv.FormatFloat(v, 'f', 3, 64)
	case a < 1:
		return strconv.FormatFloat(v, 'g', 2, 64)
	}
	return strconv.FormatFloat(v, 'g', 3, 64)
}

// Latency shows a duration or nanoseconds: 812 µs, 1.25 ms.
func Latency[T ~int64 | float64](duration T) string {
	return withUnit(float64(duration), 1000, " ns", " µs", " ms", " s")
}

// Show prints a metric's value. Rates have no unit, since the metric's name has it.
func Show(m *results.Metric, x float64) string {
	switch m.Unit {
	case results.UnitNanoseconds:
		if isFailed(m.Key, x) {
			return "failed"
		}
		return Latency(x)
	case results.UnitSeconds:
		return Seconds(x)
	case results.UnitBytes:
		return Memory(x)
	case results.UnitBytesPerSecond:
		return Digits(x / 1e6)
	case results.UnitFraction:
		return Percent(x)
	case results.UnitRatio:
		return Digits(x)
	case results.UnitCount:
	}
	return Count(x)
}

// Memory shows bytes in binary units: 3 MiB.
func Memory(b float64) string { return withUnit(b, 1024, " B", " KiB", " MiB", " GiB") }

// Seconds shows a length of time: 2 s, 1 min 40 s.
func Seconds(s float64) string {
	if s < 60 {
		return Digits(s) + " s"
	}
	whole := int(math.Round(s))
	return strings.TrimSuffix(fmt.Sprintf("%d min %d s", whole/60, whole%60), " 0 s")
}

// Percent shows a fraction: 63 %, 0.4 %.
func Percent(fraction float64) string {
	p := fraction * 100
	if p >= 9.95 || p == 0 {
		return strconv.FormatFloat(p, 'f', 0, 64) + " %"
	}
	return strconv.FormatFloat(math.Round(10*p)/10, 'f', -1, 64) + " %"
}

// Count shows a number or rate: 812, 12.3k, 1.4M.
func Count(v float64) string { return withUnit(v, 1000, "", "k", "M", "G") }

// withUnit shows a number in its largest unit. Each unit is a number of those before.
func withUnit(v, each float64, units ...string) string {
	for math.Abs(v) >= each-0.5 && len(units) > 1 {
		v, units = v/each, units[1:]
	}
	return Digits(v) + units[0]
}

// callWords names the ways to call a store.
var callWords = map[string]string{
	results.CallsUnaryRaw: "one call each", results.CallsUnary: "one call by grpc-go", results.CallsBatched: "many in one message",
}

// Setting returns the name and value of a variant's setting. Ticks become a duration.
func Setting(v *results.Variant, name string) string {
	value := v.Params[name]
	if name == "calls" {
		return SettingValue(name, value)
	}
	tick, err := time.ParseDuration(v.Config["tick"])
	if n, bad := strconv.Atoi(value); name == "election-ticks" && err == nil && bad == nil {
		return "election timeout " + Latency(time.Duration(n)*tick)
	}
	return name + " " + SettingValue(name, value)
}

// SettingValue returns a setting's value with its unit. Calls and rates of 0 become words, such as closed loop.
func SettingValue(name, value string) string {
	switch {
	case name == "calls":
		return cmp.Or(callWords[value], value)
	case strings.HasSuffix(name, "-size") && strings.Trim(value, "0123456789") == "":
		return value + " B"
	case value != "0":
	case name == "rate":
		return "closed loop"
	case strings.HasSuffix(name, "-rate"):
		return "unlimited"
	}
	return value
}

// Number returns the value of a numeric setting, sizes in bytes, and 0 for other settings.
func Number(value string) float64 {
	size, _ := setting.ParseSize(value)
	return float64(size)
}
