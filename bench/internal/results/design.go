package results

import (
	"errors"
	"fmt"
	"slices"

	"raftlab/internal/xslices"
)

// Design is the question of a run: which variants are compared with each other, and by what. Package design
// computes it before the first trial. The schedule, the analysis and the reports all follow it.
type Design struct {
	// Kind selects the study that carries out and reports the run.
	Kind RunKind `json:"kind"`
	// Groups partition the measured variants.
	Groups []Group `json:"groups"`
}

// RunKind is a kind of run.
type RunKind string

// The kinds of runs.
const (
	RunLoad        RunKind = "load"        // one variant, measured for its own sake
	RunComparison  RunKind = "comparison"  // the variants that the user has listed
	RunRateCurve   RunKind = "rate-curve"  // latency against the achieved rate
	RunGate        RunKind = "gate"        // a test for regressions
	RunExplanation RunKind = "explanation" // variants that were generated to find what would help a load
)

// Group holds the variants that run under the same conditions. Only they are compared with each other.
type Group struct {
	// Conditions are the values of the axes that set the group apart from the others.
	Conditions map[string]string `json:"conditions"`
	// Variants are IDs. They begin with Baseline, unless Goal has an Axis.
	Variants []string `json:"variants"`
	// Baseline is the ID of the variant with which the others are compared: the one that the experiment
	// names, or else the first. It is empty if they are not compared.
	Baseline string `json:"baseline,omitempty"`
	// Control is nil if the group needs no A/A control.
	Control *Control `json:"control,omitempty"`
	// Pairs are the comparisons that the experiment wants to have stated, whatever their outcome.
	Pairs []Pair `json:"pairs,omitempty"`
	// MayDrift reports that the variants come from separate runs, and depend on the speed of the machine. Their
	// repetitions do not show how far that has changed in between, so their ratio has no confidence interval.
	MayDrift bool `json:"-"`
	// Goal says what the group is to find out.
	Goal Goal `json:"goal"`
}

// Control is an A/A control: a second cluster with the settings of a variant, which shows the level of
// noise. A group either has its own, or shares that of the group which has the Original.
type Control struct {
	Variant  string `json:"variant"`  // the ID of the control
	Original string `json:"original"` // the ID of the variant that it duplicates
}

// Pair holds the IDs of two variants of a group that differ in one change.
type Pair struct {
	Baseline string `json:"baseline"`
	Variant  string `json:"variant"`
}

// Goal says what a group is to find out, and by which measure.
type Goal struct {
	// Purpose says what kind of result the group gets.
	Purpose Purpose `json:"purpose"`
	// Axis is the setting of the load along which the variants lie, such as clients or rate, or "".
	Axis string `json:"axis,omitempty"`
	// Metric is the key of the metric by which the variants are compared.
	Metric string `json:"metric"`
	// WeighsSideEffects reports that the throughput and the tail latency of the load count beside Metric.
	WeighsSideEffects bool `json:"weighs_side_effects,omitempty"`
	// Focus tells the lab what to record.
	Focus Focus `json:"focus,omitempty"`
}

// Purpose is the reason for comparing the variants of a group.
type Purpose string

// The purposes of groups. Only PurposeChoose leads to advice.
const (
	PurposeChoose   Purpose = "choose"   // the variants are alternatives
	PurposeSaturate Purpose = "saturate" // they are loads, of which one may saturate the cluster
	PurposeGate     Purpose = "gate"     // each must stay within a limit of the baseline
	PurposeDescribe Purpose = "describe" // their figures are the result
)

// Compares reports whether the group has a baseline and a variant to compare with it.
func (g *Group) Compares() bool { return g.Baseline != "" && len(g.Variants) > 1 }

// OwnsControl reports whether the group has an A/A control that duplicates one of its own variants.
func (g *Group) OwnsControl() bool {
	return g.Control != nil && slices.Contains(g.Variants, g.Control.Original)
}

// Members returns the IDs of the variants that are measured together: Variants, and the group's own control.
func (g *Group) Members() []string {
	if g.OwnsControl() {
		return append(slices.Clone(g.Variants), g.Control.Variant)
	}
	return slices.Clone(g.Variants)
}

// GroupOf returns the group whose [Group.Members] include an ID, or an empty one if there is none.
func (d *Design) GroupOf(id string) *Group {
	for i := range d.Groups {
		if g := &d.Groups[i]; slices.Contains(g.Variants, id) || g.OwnsControl() && g.Control.Variant == id {
			return g
		}
	}
	return &Group{}
}

// Controls returns each A/A control once.
func (d *Design) Controls() []Control {
	var controls []Control
	for _, g := range d.Groups {
		if g.OwnsControl() {
			controls = append(controls, *g.Control)
		}
	}
	return controls
}

// Compares reports whether any group does.
func (d *Design) Compares() bool {
	return slices.ContainsFunc(d.Groups, func(g Group) bool { return g.Compares() })
}

// IsDescriptive reports whether there are groups, and all of them have PurposeDescribe.
func (d *Design) IsDescriptive() bool {
	return d.holdsForAll(func(goal Goal) bool { return goal.Purpose == PurposeDescribe })
}

// IsAbout reports whether there are groups, and each is compared by one of the given metrics.
func (d *Design) IsAbout(metrics ...string) bool {
	return d.holdsForAll(func(goal Goal) bool { return slices.Contains(metrics, goal.Metric) })
}

func (d *Design) holdsForAll(holds func(Goal) bool) bool {
	return len(d.Groups) > 0 && xslices.All(d.Groups, func(g Group) bool { return holds(g.Goal) })
}

// SweepAxis returns the axis of the groups with PurposeSaturate, or "" if there are none.
func (d *Design) SweepAxis() string {
	for _, g := range d.Groups {
		if g.Goal.Purpose == PurposeSaturate {
			return g.Goal.Axis
		}
	}
	return ""
}

// validate checks that each of a run's variants is in exactly one group, and that all references resolve.
func (d *Design) validate(variants []Variant) error {
	if !slices.Contains([]RunKind{RunLoad, RunComparison, RunRateCurve, RunGate, RunExplanation}, d.Kind) {
		return fmt.Errorf("the design has the unknown kind %q", d.Kind)
	}
	var members, ids []string
	for i := range d.Groups {
		if err := d.Groups[i].validate(d.Controls()); err != nil {
			return fmt.Errorf("group %d: %w", i+1, err)
		}
		members = append(members, d.Groups[i].Members()...)
	}
	for _, v := range variants {
		ids = append(ids, v.ID)
	}
	slices.Sort(members)
	slices.Sort(ids)
	if !slices.Equal(members, ids) {
		return fmt.Errorf("the design has the variants %q, but the run has %q", members, ids)
	}
	return nil
}

func (g *Group) validate(controls []Control) error {
	if len(g.Variants) == 0 {
		return errors.New("it has no variants")
	}
	if _, isKnown := LookupMetric(g.Goal.Metric); !isKnown {
		return fmt.Errorf("its goal has the unknown metric %q", g.Goal.Metric)
	}
	if !slices.Contains([]Purpose{PurposeChoose, PurposeSaturate, PurposeGate, PurposeDescribe}, g.Goal.Purpose) {
		return fmt.Errorf("its goal has the unknown purpose %q", g.Goal.Purpose)
	}
	if g.Control != nil && !slices.Contains(controls, *g.Control) {
		return fmt.Errorf("its control duplicates the unknown variant %q", g.Control.Original)
	}
	var references []string
	if g.Baseline != "" {
		references = append(references, g.Baseline)
	}
	for _, p := range g.Pairs {
		if p.Baseline == p.Variant {
			return fmt.Errorf("it pairs variant %q with itself", p.Variant)
		}
		references = append(references, p.Baseline, p.Variant)
	}
	for _, id := range references {
		if !slices.Contains(g.Variants, id) {
			return fmt.Errorf("it refers to %q, which is not among its variants", id)
		}
	}
	return nil
}
