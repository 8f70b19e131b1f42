package phrase

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// isByteCount reports whether a setting is a size that is given without a unit.
func isByteCount(name, value string) bool {
	return strings.HasSuffix(setting.NameOf(name), "-size") && value != "" && strings.Trim(value, "0123456789") == ""
}

// SpecialMeaning explains a value that doesn't speak for itself, such as rate=0. It returns "" for
// all other values.
func SpecialMeaning(name, value string) string {
	name = setting.NameOf(name)
	switch {
	case value != "0":
	case name == "rate":
		return "closed loop"
	case strings.HasSuffix(name, "-rate"), strings.HasSuffix(name, "-bandwidth"):
		return "unlimited"
	}
	return ""
}

// SettingValue formats a value for a place where the setting's name is shown separately.
func SettingValue(name, value string) string {
	if isByteCount(name, value) {
		return value + " B"
	}
	return cmp.Or(SpecialMeaning(name, value), value)
}

// Setting returns "name=value", with a unit or an explanation where the value needs one.
func Setting(name, value string) string {
	if isByteCount(name, value) {
		value += "B"
	}
	text := analysis.FormatSetting(name, value)
	if meaning := SpecialMeaning(name, value); meaning != "" {
		text += " (" + meaning + ")"
	}
	return text
}

// Settings lists the values that params has for the given axes.
func Settings(params map[string]string, axes []string) string {
	var settings []string
	for _, axis := range axes {
		if value := params[axis]; value != "" {
			settings = append(settings, Setting(axis, value))
		}
	}
	return strings.Join(settings, " ")
}

// Clients words a value of the clients setting: "16 clients", or "clients=auto".
func Clients(value string) string {
	if count, err := strconv.Atoi(value); err == nil {
		return humanize.Plural(count, "client")
	}
	return Setting("clients", value)
}

// ValueSizes describes the values of a variant's load as a clause: "the values have 256 B", or "98% of the
// values have 256 B, and 2% have 1 MiB".
func ValueSizes(config map[string]string) string {
	size := func(name string) string {
		if bytes, err := setting.ParseSize(config[name]); err == nil {
			return humanize.Bytes(float64(bytes))
		}
		return config[name] // a range or a mix
	}
	ratio, _ := strconv.ParseFloat(config["large-value-ratio"], 64)
	switch {
	case ratio == 0, cmp.Or(config["large-value-size"], "0") == "0":
		return "the values have " + size("value-size")
	case ratio == 1:
		return "the values have " + size("large-value-size")
	}
	return fmt.Sprintf("%.6g%% of the values have %s, and %.6g%% have %s",
		100*(1-ratio), size("value-size"), 100*ratio, size("large-value-size"))
}

// Label lists a variant's values of the given axes for a legend or a title. It words the size of
// the load and the cluster as a quantity: "storage=wal, 16 clients".
func Label(v *results.Variant, axes []string) string {
	var parts []string
	for _, axis := range axes {
		value := v.Params[axis]
		switch count, err := strconv.Atoi(value); {
		case value == "":
		case err == nil && (axis == "clients" || axis == "nodes"):
			parts = append(parts, humanize.Plural(count, strings.TrimSuffix(axis, "s")))
		case axis == "target":
			parts = append(parts, value)
		case axis == "value-size":
			parts = append(parts, SettingValue(axis, value)+" values")
		case axis == "election-ticks":
			parts = append(parts, WithElectionTimeout(Setting(axis, value), v))
		default:
			parts = append(parts, Setting(axis, value))
		}
	}
	return strings.Join(parts, ", ")
}

// WithElectionTimeout appends the election timeout to the name of a variant that varies
// election-ticks, because a number of ticks means little to a reader.
func WithElectionTimeout(name string, v *results.Variant) string {
	timeout := ElectionTimeout(v)
	if name == "" || timeout == "" || v.Params["election-ticks"] == "" {
		return name
	}
	return name + " (election timeout " + timeout + ")"
}

// ElectionTimeout formats the election timeout of a raftkv variant. It returns "" for other stores.
func ElectionTimeout(v *results.Variant) string {
	tick, tickErr := time.ParseDuration(v.Config["tick"])
	ticks, ticksErr := strconv.Atoi(cmp.Or(v.Params["election-ticks"], v.Config["election-ticks"]))
	if tickErr != nil || ticksErr != nil {
		return ""
	}
	return humanize.Latency(time.Duration(ticks) * tick)
}

// OrBaseline returns a variant's name for use in a sentence. Only a baseline can have none.
func OrBaseline(name string) string { return cmp.Or(name, "the baseline") }
