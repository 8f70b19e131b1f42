package results

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/results/param"
	"raftlab/internal/humanize"
)

// This file selects the settings that identify a variant. Package param prints them.

// NewName returns the value for [Variant.Name] of a measured variant, given the axes of its experiment.
func (v *Variant) NewName(axes []string) string {
	return cmp.Or(v.Key(axes...).WithoutNotes().Flags(), v.Target())
}

// ControlSuffix follows the name of a variant in that of its A/A control.
const ControlSuffix = " (A/A control)"

// Key returns the values that the variant chooses for some axes, with their notes.
func (v *Variant) Key(axes ...string) param.Key { return v.WithNotes(param.Select(v.Params, axes...)) }

// WithNotes returns a copy of a key of the variant that has its Labels, and its election timeout in place of a label
// for election-ticks. A number of ticks means little to a reader.
func (v *Variant) WithNotes(key param.Key) param.Key {
	noted := slices.Clone(key)
	for i, f := range key {
		noted[i].Note = cmp.Or(v.Labels[f.Name], param.NewField(f.Name, f.Value).Note)
		if f.Name == param.ElectionTicks.Name && v.ElectionTimeout() > 0 {
			noted[i].Note = "election timeout " + humanize.Latency(v.ElectionTimeout())
		}
	}
	return noted
}

// SplitKey divides the variant's [Variant.Key] into what it shares with a baseline, and what it changes.
func (v *Variant) SplitKey(baseline *Variant, axes []string) (shared, changed param.Key) {
	for _, f := range v.Key(axes...).WithoutNotes() {
		if baseline.Params[f.Name] == f.Value {
			shared = append(shared, f)
		} else {
			changed = append(changed, f)
		}
	}
	return shared, changed
}

// KeyInGroup returns the settings that set a variant apart from any other of its group.
func (r *Run) KeyInGroup(v *Variant) param.Key { return r.keyBeside(v, &Variant{}) }

// KeyBesideBaseline is like [Run.KeyInGroup], but leaves out what the variant shares with a baseline that
// the experiment names.
func (r *Run) KeyBesideBaseline(v *Variant) param.Key {
	if baseline := r.Variant(r.Design.GroupOf(v.ID).Baseline); baseline.Baseline && baseline.ID != v.ID {
		return r.keyBeside(v, baseline)
	}
	return r.KeyInGroup(v)
}

func (r *Run) keyBeside(v, baseline *Variant) param.Key {
	g := r.Design.GroupOf(v.ID)
	var key param.Key
	for _, axis := range r.Experiment.Axes {
		value := v.Params[axis]
		_, isCondition := g.Conditions[axis]
		hasOtherValue := func(id string) bool { return r.Variant(id).Params[axis] != value }
		switch {
		case axis == param.Target.Name && r.ComparesStores():
			key = slices.Insert(key, 0, param.Field{Value: v.Target()}) // a store goes by its name
		case axis == g.Goal.Axis:
			key = append(key, v.Field(axis))
		case isCondition, baseline.Params[axis] == value:
		case slices.ContainsFunc(g.Variants, hasOtherValue):
			key = append(key, v.Key(axis)...)
		}
	}
	return key.WithoutNotes()
}

// ChoiceOf returns the settings of the variant with the given ID, apart from the conditions of its group.
// Variants that make the same choice under different loads have equal keys.
func (r *Run) ChoiceOf(id string) param.Key {
	key := param.Sorted(r.Variant(id).Params)
	for axis := range r.Design.GroupOf(id).Conditions {
		key = key.Without(axis)
	}
	return key
}

// IsSameChoice reports whether two variants have the same [Run.ChoiceOf].
func (r *Run) IsSameChoice(id, otherID string) bool {
	return slices.Equal(r.ChoiceOf(id), r.ChoiceOf(otherID))
}

// TrialName identifies a trial in messages, by the name of its variant and its repetition.
func (r *Run) TrialName(t *Trial) string {
	name := cmp.Or(r.Variant(t.Variant).Name, t.Variant)
	if t.Kind == TrialProfile {
		return name + " with profiles"
	}
	return fmt.Sprintf("%s, repetition %d", name, t.Repetition)
}
