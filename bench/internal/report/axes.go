package report

import (
	"cmp"
	"maps"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/xslices"
)

// FullName names a variant by the settings that distinguish it within the whole run.
func (r *Report) FullName(v *answer.VariantSummary) string {
	name := v.Variant.Key(r.VaryingAxes()...).Flags()
	if name != "" && v.Variant.Role == results.RoleAA {
		name += results.ControlSuffix
	}
	return cmp.Or(name, v.Variant.Name)
}

// ComparedAxes returns the axes that vary in the run and are not among the conditions of a result.
func (r *Report) ComparedAxes(result *answer.Result) []string {
	return slices.DeleteFunc(r.VaryingAxes(), func(axis string) bool {
		_, isCondition := result.Conditions[axis]
		return isCondition
	})
}

// FormatConditions lists the given conditions of a result for its table. It also names the
// other settings that its variants share, since the names of the variants omit them.
func (r *Report) FormatConditions(conditions map[string]string) string {
	settings, variants := r.sharedSettings(conditions)
	text := param.Select(settings, r.headingAxes(r.Run.Experiment.Axes, variants)...).Flags()
	text = r.withKindOfTime(text, variants)
	if text == "" && len(r.Answer.Results) > 1 { // the other results change settings that this one doesn't
		return DefaultSettings
	}
	return text
}

// sharedSettings returns the axes on which the variants with the given conditions agree, and these variants.
func (r *Report) sharedSettings(conditions map[string]string) (map[string]string, []*answer.VariantSummary) {
	settings := map[string]string{}
	maps.Copy(settings, conditions)
	var variants []*answer.VariantSummary
	for _, result := range r.Answer.Results {
		if maps.Equal(result.Conditions, conditions) {
			for _, id := range result.Variants() {
				variants = append(variants, r.Variant(id))
			}
		}
	}
	for _, axis := range r.VaryingAxes() {
		if len(variants) > 1 && agreeOn(axis, variants[0], variants) {
			settings[axis] = cmp.Or(settings[axis], variants[0].Variant.Params[axis])
		}
	}
	return settings, variants
}

// DefaultSettings names the variants that set none of the axes.
const DefaultSettings = "default settings"

// The results of [Report.kindOfTime].
const (
	simulatedTime = "simulated"
	realTime      = "in real time"
)

// kindOfTime says how all of some variants ran. It returns "" unless that sets them apart within the run.
func (r *Report) kindOfTime(variants []*answer.VariantSummary) string {
	var own results.Simulation
	for _, v := range variants {
		own.Add(&v.Variant)
	}
	switch {
	case len(variants) == 0, own.IsPartial(), !results.SimulationOf(r.Run).IsPartial():
		return ""
	case own.IsTotal():
		return simulatedTime
	}
	return realTime
}

// withKindOfTime appends their [Report.kindOfTime] to the settings that head some variants.
func (r *Report) withKindOfTime(settings string, variants []*answer.VariantSummary) string {
	kind := r.kindOfTime(variants)
	switch {
	case kind == "":
		return settings
	case kind == simulatedTime && settings == "":
		return param.TopologySimulated.Flag()
	}
	return cmp.Or(settings, DefaultSettings) + ", " + kind
}

// headingAxes returns the axes without the topology if [Report.withKindOfTime] would repeat it.
func (r *Report) headingAxes(axes []string, variants []*answer.VariantSummary) []string {
	return xslices.Filter(axes, func(axis string) bool {
		return axis != param.Topology.Name || r.kindOfTime(variants) != simulatedTime
	})
}

// VaryingAxes returns the settings that differ between any two variants of the run.
func (r *Report) VaryingAxes() []string {
	axes := slices.Clone(r.Run.Experiment.Axes)
	return xslices.Filter(axes, func(axis string) bool {
		differs := func(v results.Variant) bool { return v.Params[axis] != r.Run.Variants[0].Params[axis] }
		return slices.ContainsFunc(r.Run.Variants, differs)
	})
}

// ConditionAxes returns the settings that differ between the conditions of the results.
func (r *Report) ConditionAxes() []string {
	all := r.Answer.Results
	return xslices.Filter(r.Run.Experiment.Axes, func(axis string) bool {
		differs := func(result answer.Result) bool { return result.Conditions[axis] != all[0].Conditions[axis] }
		return slices.ContainsFunc(all, differs)
	})
}

// ValuesOf returns the distinct values of a setting over the measured variants, in the order of the
// experiment. An empty string stands for variants that don't have the setting.
func (r *Report) ValuesOf(name string) []string {
	var values []string
	for _, v := range r.Run.MeasuredVariants() {
		if value := v.ValueOf(name); !slices.Contains(values, value) {
			values = append(values, value)
		}
	}
	return values
}

// MeasuredVariants returns the summaries of the variants that are no A/A controls.
func (r *Report) MeasuredVariants() []*answer.VariantSummary {
	var variants []*answer.VariantSummary
	for _, v := range r.Run.MeasuredVariants() {
		variants = append(variants, r.Variant(v.ID))
	}
	return variants
}

// WorkingVariants returns the measured variants that have valid trials.
func WorkingVariants(r *Report) []*answer.VariantSummary {
	return xslices.Filter(r.MeasuredVariants(), (*answer.VariantSummary).Worked)
}
