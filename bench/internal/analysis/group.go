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

// grouping assigns the variants of a run to groups, and names them within their group.
type grouping struct {
	run            *results.Run
	variants       map[string]*results.Variant // by ID
	loadAxis       string                      // see LoadAxis
	groupBy        []string                    // axes that get a separate Result for each value
	comparesStores bool                        // see ComparesStores
	comparesSizes  bool                        // some variant has more or fewer nodes than its baseline
}

func newGrouping(run *results.Run) *grouping {
	g := &grouping{
		run:            run,
		variants:       map[string]*results.Variant{},
		loadAxis:       LoadAxis(run),
		groupBy:        run.Experiment.GroupBy,
		comparesStores: ComparesStores(run),
	}
	for i := range run.Variants {
		g.variants[run.Variants[i].ID] = &run.Variants[i]
	}
	g.comparesSizes = slices.ContainsFunc(run.Variants, func(v results.Variant) bool {
		baseline := g.variants[v.BaselineID]
		return baseline != nil && baseline.Params["nodes"] != v.Params["nodes"]
	})
	g.groupByBaseline()
	return g
}

// ComparesStores reports whether a run measures different stores.
func ComparesStores(run *results.Run) bool {
	stores := map[string]bool{}
	for _, v := range run.MeasuredVariants() {
		stores[v.Target()] = true
	}
	return len(stores) > 1
}

// LoadAxis returns "value-size" or "clients" if the experiment is a sweep over that setting and
// compares nothing else. Otherwise it returns "".
func LoadAxis(run *results.Run) string {
	if run.Experiment.Explanation != nil {
		return ""
	}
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
func (g *grouping) isCondition(axis string) bool {
	isCompared := g.loadAxis != "" || g.run.Experiment.Explanation != nil || axis == "nodes" && g.comparesSizes
	return slices.Contains(g.groupBy, axis) || results.IsWorkloadSetting(axis) && !isCompared
}

// conditionsOf returns a variant's conditions. A condition that does not apply to the variant is
// inherited from its baseline: target=etcd, for example, has no calls setting.
func (g *grouping) conditionsOf(v *results.Variant) map[string]string {
	conditions := map[string]string{}
	if baseline := g.variants[v.BaselineID]; baseline != nil {
		maps.Copy(conditions, baseline.Params)
	}
	maps.Copy(conditions, v.Params)
	maps.DeleteFunc(conditions, func(axis, _ string) bool { return !g.isCondition(axis) })
	return conditions
}

// groupOf returns the measured variants that have the same conditions as v.
func (g *grouping) groupOf(v *results.Variant) []*results.Variant {
	conditions := g.conditionsOf(v)
	return slices.DeleteFunc(g.run.MeasuredVariants(), func(other *results.Variant) bool {
		return !maps.Equal(g.conditionsOf(other), conditions)
	})
}

// groupByBaseline turns the axes in which baselines differ into conditions, so that each baseline
// gets its own group.
func (g *grouping) groupByBaseline() {
	notBaseline := func(v *results.Variant) bool { return !v.Baseline }
	var axes []string
	for _, v := range slices.DeleteFunc(g.run.MeasuredVariants(), notBaseline) {
		baselines := slices.DeleteFunc(g.groupOf(v), notBaseline)
		for _, axis := range g.run.Experiment.Axes {
			if g.loadAxis == "" && Varies(baselines, axis) {
				axes = append(axes, axis)
			}
		}
	}
	g.groupBy = append(axes, g.groupBy...)
}

// Varies reports whether the variants have more than one value for an axis.
func Varies(variants []*results.Variant, axis string) bool {
	return slices.ContainsFunc(variants, func(v *results.Variant) bool {
		return v.Params[axis] != variants[0].Params[axis]
	})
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
// shares with baseline, which may be nil. The name is empty if there are none.
func (g *grouping) nameOf(v, baseline *results.Variant) string {
	group := g.groupOf(v)
	var settings []string
	for _, axis := range g.run.Experiment.Axes {
		value, ok := v.Params[axis]
		sameAsBaseline := baseline != nil && axis != g.loadAxis && baseline.Params[axis] == value
		hasOtherValue := func(other *results.Variant) bool { return other.Params[axis] != value }
		switch {
		case axis == "target" && g.comparesStores:
			settings = slices.Insert(settings, 0, value) // a store goes by its name
		case !ok, g.isCondition(axis), sameAsBaseline:
		case slices.ContainsFunc(group, hasOtherValue):
			settings = append(settings, FormatSetting(axis, value))
		}
	}
	return strings.Join(settings, " ")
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
