package analysis

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// Each axis of an experiment is either compared or a condition. Variants that agree on all
// conditions form a group, and only the variants of one group are compared with each other.

// LoadAxis returns "value-size" or "clients" if the experiment is a sweep over that setting and
// compares nothing else. Otherwise it returns "".
func LoadAxis(run *results.Run) string {
	loadAxis := ""
	for _, axis := range run.Experiment.Axes {
		switch {
		case slices.Contains(run.Experiment.GroupBy, axis), axis == "keys":
		case axis != "value-size" && axis != "clients":
			return ""
		case loadAxis != "value-size": // the number of clients may depend on the value size
			loadAxis = axis
		}
	}
	return loadAxis
}

// LoadValue converts a value of the [LoadAxis] to a number, with sizes in bytes. For a range or
// a mix of sizes it returns their mean, and for anything else 0.
func LoadValue(value string) float64 {
	if size, err := setting.ParseSize(value); err == nil {
		return float64(size)
	}
	var mix load.SizeMix
	_ = mix.UnmarshalText([]byte(value)) // an invalid mix stays empty
	return mix.Mean()
}

// isCondition reports whether an axis separates groups, as opposed to being compared within them.
func (s *summarizer) isCondition(axis string) bool {
	return slices.Contains(s.groupBy, axis) || results.IsWorkloadSetting(axis) && s.loadAxis == ""
}

// conditionsOf returns a variant's conditions. A condition that does not apply to the variant is
// inherited from its baseline: target=direct, for example, has no calls setting.
func (s *summarizer) conditionsOf(v *results.Variant) map[string]string {
	conditions := map[string]string{}
	if baseline := s.samples[v.BaselineID]; baseline != nil {
		maps.Copy(conditions, baseline.variant.Params)
	}
	maps.Copy(conditions, v.Params)
	maps.DeleteFunc(conditions, func(axis, _ string) bool { return !s.isCondition(axis) })
	return conditions
}

// groupOf returns the measured variants that have the same conditions as v.
func (s *summarizer) groupOf(v *results.Variant) []*results.Variant {
	conditions := s.conditionsOf(v)
	return slices.DeleteFunc(s.run.MeasuredVariants(), func(other *results.Variant) bool {
		return !maps.Equal(s.conditionsOf(other), conditions)
	})
}

// groupByBaseline turns the axes in which baselines differ into conditions, so that each baseline
// gets its own group.
func (s *summarizer) groupByBaseline() {
	notBaseline := func(v *results.Variant) bool { return !v.Baseline }
	var axes []string
	for _, v := range slices.DeleteFunc(s.run.MeasuredVariants(), notBaseline) {
		baselines := slices.DeleteFunc(s.groupOf(v), notBaseline)
		for _, axis := range s.run.Experiment.Axes {
			if s.loadAxis == "" && varies(baselines, axis) {
				axes = append(axes, axis)
			}
		}
	}
	s.groupBy = append(axes, s.groupBy...)
}

// varies reports whether the variants have more than one value for an axis.
func varies(variants []*results.Variant, axis string) bool {
	return slices.ContainsFunc(variants, func(v *results.Variant) bool {
		return v.Params[axis] != variants[0].Params[axis]
	})
}

// companion returns the variant with the given role that was measured alongside a baseline, such
// as its A/A control. It returns nil if there is none.
func (s *summarizer) companion(baselineID, role string) *variantSamples {
	for _, v := range s.samples {
		if v.variant.Role == role && v.variant.BaselineID == baselineID {
			return v
		}
	}
	return nil
}

// FormatSetting returns "name=value". It quotes a value that contains a space, because spaces
// separate the settings in the name of a variant.
func FormatSetting(name, value string) string {
	if strings.Contains(value, " ") {
		value = strconv.Quote(value)
	}
	return name + "=" + value
}

// nameOf lists the settings that distinguish a variant within its group, leaving out those that it
// shares with its baseline. The name is empty if there are none.
func (s *summarizer) nameOf(v *results.Variant) string {
	group := s.groupOf(v)
	baseline := s.samples[v.BaselineID]
	var settings []string
	for _, axis := range s.run.Experiment.Axes {
		value, ok := v.Params[axis]
		sameAsBaseline := baseline != nil && axis != s.loadAxis && baseline.variant.Params[axis] == value
		hasOtherValue := func(other *results.Variant) bool { return other.Params[axis] != value }
		switch {
		case axis == "target" && s.comparesStores():
			settings = append(settings, value) // a store goes by its name
		case !ok, s.isCondition(axis), sameAsBaseline:
		case slices.ContainsFunc(group, hasOtherValue):
			settings = append(settings, FormatSetting(axis, value))
		}
	}
	return strings.Join(settings, " ")
}

// splitSettings lists the settings that a variant shares with its baseline, and those it changes.
func (s *summarizer) splitSettings(v, baseline *results.Variant) (shared, changed string) {
	var same, different []string
	for _, axis := range s.run.Experiment.Axes {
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
