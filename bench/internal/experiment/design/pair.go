package design

import (
	"maps"
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/xslices"
)

// Pair declares a comparison between two values of one setting.
type Pair struct {
	// Axis is the setting, From its value on the side of the baseline, and To that on the other side.
	Axis, From, To string
	// Where holds further values that both sides must have.
	Where map[string]string
}

// find returns the first two variants of a group that the declaration selects, and that differ in nothing else.
func (p Pair) find(axes []string, group []*results.Variant) (pair results.Pair, ok bool) {
	for _, baseline := range p.variantsWith(p.From, group) {
		for _, v := range p.variantsWith(p.To, group) {
			if CountChanges(axes, group, v, baseline) == 1 {
				return results.Pair{Baseline: baseline.ID, Variant: v.ID}, true
			}
		}
	}
	return results.Pair{}, false
}

// variantsWith returns the variants of a group that have a value of p.Axis, and those of p.Where.
func (p Pair) variantsWith(value string, group []*results.Variant) []*results.Variant {
	return xslices.Filter(group, func(v *results.Variant) bool {
		for axis, required := range p.Where {
			if v.ValueOf(axis) != required {
				return false
			}
		}
		return v.ValueOf(p.Axis) == value
	})
}

// strategyParts has the settings that must be chosen along with a strategy, and so are no change of their own.
var strategyParts = map[string]param.Field{
	param.Linger.Name:    param.BatchingLinger,
	param.ChunkSize.Name: param.ChunkingPaced,
}

// CountChanges returns the number of changes between two variants of a group. Settings that belong together
// are one change: a strategy and its parts, and a setting that the group never varies without another.
func CountChanges(axes []string, group []*results.Variant, v, w *results.Variant) int {
	changes := results.ChangedAxes(axes, v, w)
	for _, axis := range slices.Clone(changes) {
		belongsTo := func(other string) bool {
			return other != axis && (isPartOf(axis, other, v) || isPartOf(axis, other, w) || follows(axis, other, group))
		}
		if slices.ContainsFunc(changes, belongsTo) {
			changes = xslices.Without(changes, axis)
		}
	}
	return len(changes)
}

// isPartOf reports whether an axis is a part of a variant's strategy for another.
func isPartOf(axis, other string, v *results.Variant) bool {
	strategy, isPart := strategyParts[axis]
	return isPart && strategy.Name == other && v.Has(strategy)
}

// follows reports whether any two variants of a group that differ in an axis also differ in another.
func follows(axis, other string, group []*results.Variant) bool {
	for i, v := range group {
		for _, w := range group[:i] {
			if v.DiffersIn(axis, w) && !v.DiffersIn(other, w) {
				return false
			}
		}
	}
	return true
}

// OfPair returns the group of two variants that come from different runs, without any conditions. They are compared
// by the metric of a goal, and are no alternatives. kind is that of the run that combines them.
func OfPair(kind results.RunKind, goal results.Goal, p results.Pair) results.Group {
	goal.Purpose, goal.Axis = results.PurposeDescribe, ""
	if kind == results.RunGate {
		goal.Purpose, goal.WeighsSideEffects = results.PurposeGate, false
	}
	return results.Group{
		Conditions: map[string]string{},
		Variants:   []string{p.Baseline, p.Variant},
		Baseline:   p.Baseline,
		Pairs:      []results.Pair{p},
		Goal:       goal,
	}
}

// Separate gives each variant of a group a group of its own, with its value of an axis as a further condition.
func Separate(g results.Group, variants []*results.Variant, axis string) []results.Group {
	var groups []results.Group
	for _, v := range variants {
		conditions := maps.Clone(g.Conditions)
		conditions[axis] = v.ValueOf(axis)
		groups = append(groups, results.Group{Conditions: conditions, Variants: []string{v.ID}, Baseline: v.ID, Goal: g.Goal})
	}
	return groups
}
