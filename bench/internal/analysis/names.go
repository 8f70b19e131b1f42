package analysis

import (
	"slices"
	"strconv"
	"strings"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// LoadValue converts a value of a load setting to a number, with sizes in bytes. For a range or
// a mix of sizes it returns their mean, and for anything else 0.
func LoadValue(value string) float64 {
	if size, err := setting.ParseSize(value); err == nil {
		return float64(size)
	}
	var mix load.SizeMix
	_ = mix.UnmarshalText([]byte(value)) // an invalid mix stays empty
	return mix.Mean()
}

// FormatSetting returns "name=value". It quotes a value that contains a space, because spaces
// separate the settings in the name of a variant.
func FormatSetting(name, value string) string {
	if strings.Contains(value, " ") {
		value = strconv.Quote(value)
	}
	return name + "=" + value
}

// SplitSettings lists the axes that a variant shares with its baseline, and those it changes.
func SplitSettings(axes []string, v, baseline *results.Variant) (shared, changed string) {
	var same, different []string
	for _, axis := range axes {
		value, ok := v.Params[axis]
		switch {
		case !ok:
		case baseline.Params[axis] == value:
			same = append(same, FormatSetting(axis, value))
		default:
			different = append(different, FormatSetting(axis, value))
		}
	}
	return strings.Join(same, " "), strings.Join(different, " ")
}

// nameOf lists the settings that distinguish a variant within its group, leaving out those that it
// shares with baseline, which may be nil. The name is empty if there are none.
func nameOf(run *results.Run, v, baseline *results.Variant) string {
	g := run.Design.GroupOf(v.ID)
	var settings []string
	for _, axis := range run.Experiment.Axes {
		value, ok := v.Params[axis]
		_, isCondition := g.Conditions[axis]
		sameAsBaseline := baseline != nil && baseline.Params[axis] == value
		hasOtherValue := func(other *results.Variant) bool { return other.Params[axis] != value }
		switch {
		case axis == "target" && run.ComparesStores():
			settings = slices.Insert(settings, 0, value) // a store goes by its name
		case axis == g.Goal.Axis:
			settings = append(settings, FormatSetting(axis, v.ValueOf(axis)))
		case !ok, isCondition, sameAsBaseline:
		case slices.ContainsFunc(run.VariantsOf(g), hasOtherValue):
			settings = append(settings, FormatSetting(axis, value))
		}
	}
	return strings.Join(settings, " ")
}
