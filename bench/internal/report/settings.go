package report

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
)

// contextSettings are the settings that a report states even if no variant changes them, because
// the numbers mean little without them.
var contextSettings = []string{
	"target", "topology", "nodes", "workload", "op", "scan-ratio", "insert-ratio", "rmw-ratio",
	"key-distribution", "key-size", "key-order", "value-size", "large-value-size", "large-value-ratio",
	"clients", "rate", "storage", "link-delay", "link-bandwidth", "value-compressibility",
}

// unremarkableSettings holds the values of contextSettings that go without saying.
var unremarkableSettings = map[string]string{
	"target":           results.TargetRaftkv,
	"workload":         results.NoWorkload,
	"key-distribution": load.Uniform,
	"key-size":         strconv.Itoa(load.DefaultKeySize),
	"key-order":        load.Ordered,
}

// isByteCount reports whether a setting is a size that is given without a unit.
func isByteCount(name, value string) bool {
	return strings.HasSuffix(name, "-size") && value != "" && strings.Trim(value, "0123456789") == ""
}

// specialMeaning explains a value that doesn't speak for itself, such as rate=0. It returns "" for
// all other values.
func specialMeaning(name, value string) string {
	switch {
	case value != "0":
	case name == "rate":
		return "closed loop"
	case strings.HasSuffix(name, "-rate"), strings.HasSuffix(name, "-bandwidth"):
		return "unlimited"
	}
	return ""
}

// formatSettingValue formats a value for a place where the setting's name is shown separately.
func formatSettingValue(name, value string) string {
	if isByteCount(name, value) {
		return value + " B"
	}
	return cmp.Or(specialMeaning(name, value), value)
}

// formatSetting returns "name=value", with a unit or an explanation where the value needs one.
func formatSetting(name, value string) string {
	if isByteCount(name, value) {
		value += "B"
	}
	setting := analysis.FormatSetting(name, value)
	if meaning := specialMeaning(name, value); meaning != "" {
		setting += " (" + meaning + ")"
	}
	return setting
}

// formatSettings lists the values that params has for the given axes.
func formatSettings(params map[string]string, axes []string) string {
	var settings []string
	for _, axis := range axes {
		if value := params[axis]; value != "" {
			settings = append(settings, formatSetting(axis, value))
		}
	}
	return strings.Join(settings, " ")
}

// withElectionTimeout appends the election timeout to the name of a variant that varies
// election-ticks, because a number of ticks means little to a reader.
func withElectionTimeout(name string, v *results.Variant) string {
	timeout := electionTimeout(v)
	if name == "" || timeout == "" || v.Params["election-ticks"] == "" {
		return name
	}
	return name + " (election timeout " + timeout + ")"
}

// electionTimeout formats the election timeout of a raftkv variant. It returns "" for other stores.
func electionTimeout(v *results.Variant) string {
	tick, tickErr := time.ParseDuration(v.Config["tick"])
	ticks, ticksErr := strconv.Atoi(cmp.Or(v.Params["election-ticks"], v.Config["election-ticks"]))
	if tickErr != nil || ticksErr != nil {
		return ""
	}
	return humanize.Latency(time.Duration(ticks) * tick)
}

// orBaseline returns a variant's name for use in a sentence. Only a baseline can have none.
func orBaseline(name string) string { return cmp.Or(name, "the baseline") }

// nameOf names a variant in a sentence, by the settings that distinguish it within its result.
func (r *Report) nameOf(id string) string { return orBaseline(r.variant(id).Name) }

// fullName names a variant by the settings that distinguish it within the whole run.
func (r *Report) fullName(v *analysis.VariantSummary) string {
	name := cmp.Or(formatSettings(v.Variant.Params, r.varyingAxes()), v.Variant.Name)
	name = withElectionTimeout(name, &v.Variant)
	switch v.Variant.Role {
	case results.RoleAA:
		return name + " (A/A control)"
	case results.RoleEcho:
		return name + " (echo server)"
	case results.RoleTCP:
		return name + " (plain TCP)"
	}
	return name
}

// formatConditions lists the conditions under which a result holds.
func (r *Report) formatConditions(conditions map[string]string) string {
	text := formatSettings(conditions, r.Run.Experiment.Axes)
	if text == "" && len(r.Summary.Results) > 1 { // the other results change settings that this one doesn't
		return "default settings"
	}
	return text
}

// varyingAxes returns the settings that differ between any two variants of the run.
func (r *Report) varyingAxes() []string {
	axes := slices.Clone(r.Run.Experiment.Axes)
	for _, v := range r.Run.Variants { // a ceiling may add an axis
		for _, axis := range slices.Sorted(maps.Keys(v.Params)) {
			if !slices.Contains(axes, axis) {
				axes = append(axes, axis)
			}
		}
	}
	return slices.DeleteFunc(axes, func(axis string) bool {
		differs := func(v results.Variant) bool { return v.Params[axis] != r.Run.Variants[0].Params[axis] }
		return !slices.ContainsFunc(r.Run.Variants, differs)
	})
}

// conditionAxes returns the settings that differ between the conditions of the results.
func (r *Report) conditionAxes() []string {
	all := r.Summary.Results
	return slices.DeleteFunc(slices.Clone(r.Run.Experiment.Axes), func(axis string) bool {
		differs := func(result analysis.Result) bool { return result.Conditions[axis] != all[0].Conditions[axis] }
		return !slices.ContainsFunc(all, differs)
	})
}

// valuesOf returns the distinct values of a setting over the measured variants, in the order of the
// experiment. An empty string stands for variants that don't have the setting.
func (r *Report) valuesOf(name string) []string {
	var values []string
	for _, v := range r.Run.MeasuredVariants() {
		if value := cmp.Or(v.Params[name], v.Config[name]); !slices.Contains(values, value) {
			values = append(values, value)
		}
	}
	return values
}

// fixedSettings returns the contextSettings that all variants share, except for those that are off
// or unremarkable.
func (r *Report) fixedSettings() []property {
	var fixed []property
	for _, name := range contextSettings {
		if name == "large-value-ratio" && slices.Equal(r.valuesOf("large-value-size"), []string{"0"}) {
			continue
		}
		values := r.valuesOf(name)
		if len(values) == 1 && !slices.Contains([]string{"", "0", "0s", unremarkableSettings[name]}, values[0]) {
			fixed = append(fixed, property{Name: name, Value: values[0]})
		}
	}
	return fixed
}

// formatProperties lists settings as name=value.
func formatProperties(settings []property) string {
	var formatted []string
	for _, s := range settings {
		formatted = append(formatted, formatSetting(s.Name, s.Value))
	}
	return strings.Join(formatted, " ")
}
