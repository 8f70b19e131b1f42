package report

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/xslices"
)

// The page states each setting of the variants in a chart once: in their [Report.Labels] if they
// differ in it, in their [Report.SharedLabel] if it sets them apart from the rest of the run, and
// in [Report.UsualSettings] if most of the run has it.

// alwaysLabeled holds the settings that a label names even if most variants have the same value,
// because a throughput or a latency means nothing without them.
var alwaysLabeled = param.Names("target", "clients", "rate")

// Labels names each of some variants by what sets it apart from the others, such as "16 clients".
// It ignores the given settings, which a chart may have on an axis. A single variant has an empty
// label.
func (r *Report) Labels(variants []*answer.VariantSummary, ignored ...string) []string {
	var labels []string
	for _, v := range variants {
		labels = append(labels, r.LabelAmong(v, variants, ignored...))
	}
	return labels
}

// Label returns the label of a variant among all measured ones.
func (r *Report) Label(v *answer.VariantSummary) string { return r.LabelAmong(v, r.MeasuredVariants()) }

// LabelAmong returns the label that tells a variant from others, without the ignored axes. It is empty if they all
// agree.
func (r *Report) LabelAmong(v *answer.VariantSummary, others []*answer.VariantSummary, ignored ...string) string {
	axes := slices.DeleteFunc(r.VaryingAxes(), func(axis string) bool {
		return slices.Contains(ignored, axis) || agreeOn(axis, v, others)
	})
	if len(axes) == 0 {
		return ""
	}
	unusual := v.Variant.Key(r.unusualAxes(&v.Variant, axes)...).Label()
	complete := v.Variant.Key(axes...).Label()
	switch {
	case len(axes) == 1 && complete != "":
		return complete
	case v.Variant.Baseline:
		return cmp.Or(unusual, phrase.BaselineLabel)
	}
	return cmp.Or(unusual, complete, DefaultSettings)
}

// SharedLabel names what one or more variants have in common, as far as it takes to tell them from
// the rest of the run. Of several settings that always change together, it names the first.
func (r *Report) SharedLabel(variants ...*answer.VariantSummary) string {
	first := &variants[0].Variant
	var named []string
	for _, axis := range r.unusualAxes(first, r.headingAxes(r.VaryingAxes(), variants)) {
		implies := func(earlier string) bool { return r.ChangeTogether(earlier, axis) }
		if first.Params[axis] != "" && agreeOn(axis, variants[0], variants) && !slices.ContainsFunc(named, implies) {
			named = append(named, axis)
		}
	}
	return r.withKindOfTime(first.Key(named...).Label(), variants)
}

// TitleOf names a variant that is shown by itself. It returns "" if the run has no other.
func (r *Report) TitleOf(v *answer.VariantSummary) string {
	return cmp.Or(r.SharedLabel(v), r.Label(v))
}

// UsualSettings returns the settings that labels leave out.
func (r *Report) UsualSettings() param.Key {
	usual := map[string]string{}
	for _, axis := range r.VaryingAxes() {
		usual[axis] = r.usualValue(axis)
	}
	return param.Select(usual, r.VaryingAxes()...)
}

// DescribeUsualSettings states the [Report.UsualSettings], or returns "" if there are none.
func (r *Report) DescribeUsualSettings() string {
	if usual := r.UsualSettings(); len(usual) > 0 {
		return "Unless labeled otherwise: " + usual.Flags()
	}
	return ""
}

// unusualAxes returns those of some axes in which a variant does not have the usual value.
func (r *Report) unusualAxes(v *results.Variant, axes []string) []string {
	return xslices.Filter(axes, func(axis string) bool { return v.Params[axis] != r.usualValue(axis) })
}

// usualValue returns the value of an axis that more than half of the measured variants have. It
// returns "" if there is none, or if some variant leaves the axis unset, which its label could not
// say.
func (r *Report) usualValue(axis string) string {
	variants := r.Run.MeasuredVariants()
	counts := map[string]int{}
	for _, v := range variants {
		if axis == param.Topology.Name && v.IsSimulated() { // that never goes without saying
			continue
		}
		counts[v.Params[axis]]++
	}
	if counts[""] > 0 || slices.Contains(alwaysLabeled, axis) {
		return ""
	}
	for value, count := range counts {
		if 2*count > len(variants) {
			return value
		}
	}
	return ""
}

// ChangeTogether reports whether any two measured variants differ either in both axes or in
// neither.
func (r *Report) ChangeTogether(a, b string) bool {
	variants := r.Run.MeasuredVariants()
	for i, v := range variants {
		for _, w := range variants[:i] {
			if (v.Params[a] == w.Params[a]) != (v.Params[b] == w.Params[b]) {
				return false
			}
		}
	}
	return true
}

// agreeOn reports whether all others have the same value of an axis as v.
func agreeOn(axis string, v *answer.VariantSummary, others []*answer.VariantSummary) bool {
	return xslices.All(others, func(other *answer.VariantSummary) bool {
		return other.Variant.Params[axis] == v.Variant.Params[axis]
	})
}
