// Package design decides what a run asks: which variants are compared with each other, with which of
// them, and by what.
//
// Each axis of an experiment is either compared or a condition. Variants that agree on all conditions
// form a group. The load and the hardware are conditions, because nobody chooses them for their speed.
// So is whatever the experiment groups by, and whatever sets two of its baselines apart. Each group then
// gets a goal, and an A/A control if it needs one.
//
// [New] is the only function that groups variants. It needs no trial, and run.json records its result, so
// that the schedule, the analysis and the reports all follow the same [results.Design].
package design

import (
	"cmp"
	"math"
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/xslices"
)

// Question is what an experiment says about its variants.
type Question struct {
	// Kind is the kind of the run.
	Kind results.RunKind
	// Axes are the settings that vary.
	Axes []string
	// BaselineAxes are the settings by which the experiment selects its baselines.
	BaselineAxes []string
	// GroupBy lists further axes that are conditions.
	GroupBy []string
	// Metric is the key of the only metric that counts, or [results.MetricAuto].
	Metric string
	// ThroughputUnit is the key of the metric in which MetricAuto states a throughput, or "" for the default.
	ThroughputUnit string
	// IsDescriptive reports that the variants are no alternatives to each other.
	IsDescriptive bool
	// Pairs are the comparisons to state, whatever their outcome.
	Pairs []Pair
	// SkipsControls omits the A/A controls.
	SkipsControls bool
}

// Variant is a variant to measure, with what only its settings can tell.
type Variant struct {
	*results.Variant

	// IgnoredAxes are the axes that have no effect on it.
	IgnoredAxes []string
	// RejectsLoad reports that its values are known to exceed its message-size limit.
	RejectsLoad bool
}

// New returns the design of a run that measures some variants, which it does not modify. The caller must
// add a variant for each of its [results.Design.Controls], whose IDs follow those of the given ones.
func New(q Question, variants []Variant) results.Design {
	p := &planner{Question: q, variants: variants}
	p.sweepAxis = p.findSweepAxis()
	p.conditions = p.findConditions()
	// Another store is no setting that one could choose, but another build is.
	p.comparesStores = p.varies(param.Target.Name) && !p.varies(param.ServerBin.Name)
	p.firstControls = map[bool]results.Control{}

	d := results.Design{Kind: q.Kind}
	for _, members := range p.partition() {
		g := p.newGroup(members)
		g.Control = p.chooseControl(&g, members)
		d.Groups = append(d.Groups, g)
	}
	return d
}

// planner holds what all groups of a design have in common.
type planner struct {
	Question

	variants       []Variant
	sweepAxis      string   // see findSweepAxis
	conditions     []string // the axes that separate groups
	comparesStores bool

	controls      int                      // how many chooseControl has added
	firstControls map[bool]results.Control // by whether it is simulated
}

// records returns the recorded part of some variants.
func records(variants []Variant) []*results.Variant {
	var all []*results.Variant
	for _, v := range variants {
		all = append(all, v.Variant)
	}
	return all
}

func (p *planner) varies(axis string) bool { return results.Varies(records(p.variants), axis) }

// partition divides the variants into groups, in the order of the experiment. A variant that a condition does
// not affect, as disk-delay does not affect storage=memory, joins the first baseline that suits it.
func (p *planner) partition() [][]Variant {
	bucketOf := p.bucketsFor(p.conditions)
	founders := map[string][]Variant{} // by bucket
	founderOf := func(v Variant) string {
		bucket := bucketOf(v)
		for _, founder := range founders[bucket] {
			if agreeOn(p.conditions, v, founder) {
				return founder.ID
			}
		}
		founders[bucket] = append(founders[bucket], v)
		return v.ID
	}
	for _, v := range p.baselines() {
		founderOf(v)
	}

	var groups [][]Variant
	positions := map[string]int{} // by the ID of the founder
	for _, v := range p.variants {
		founder := founderOf(v)
		if _, ok := positions[founder]; !ok {
			positions[founder] = len(groups)
			groups = append(groups, nil)
		}
		groups[positions[founder]] = append(groups[positions[founder]], v)
	}
	return groups
}

func (p *planner) baselines() []Variant {
	return xslices.Filter(p.variants, func(v Variant) bool { return v.Baseline })
}

// newGroup returns the group of some variants, without its control. It puts members into the group's order.
func (p *planner) newGroup(members []Variant) results.Group {
	g := results.Group{Conditions: p.conditionsOf(members), Goal: p.goalOf(records(members))}
	named := slices.IndexFunc(members, func(v Variant) bool { return v.Baseline })
	switch {
	case p.Kind == results.RunRateCurve:
		load := func(v Variant) float64 { return cmp.Or(v.Rate(), math.Inf(1)) } // a closed loop comes last
		slices.SortStableFunc(members, func(v, w Variant) int { return cmp.Compare(load(v), load(w)) })
	case named >= 0:
		baseline := members[named]
		g.Baseline = baseline.ID
		if g.Goal.Axis == "" {
			copy(members[1:], members[:named])
			members[0] = baseline
		}
	case p.Kind != results.RunGate: // no other variant can stand in for the old build
		g.Baseline = members[0].ID
	}
	if g.Goal.Purpose == results.PurposeSaturate { // the first load that no other beats must also be the lowest
		load := func(v Variant) float64 { return v.Field(g.Goal.Axis).Mean() }
		slices.SortStableFunc(members, func(v, w Variant) int { return cmp.Compare(load(v), load(w)) })
	}

	for _, v := range members {
		g.Variants = append(g.Variants, v.ID)
	}
	for _, declared := range p.Pairs {
		if pair, ok := declared.find(p.Axes, records(members)); ok && g.Compares() {
			g.Pairs = append(g.Pairs, pair)
		}
	}
	return g
}

// chooseControl returns the A/A control of the next group, or nil if it needs none.
//
// A control shows the noise of the machine, which differs from load to load, so each group that gives
// advice gets its own. The others share one, which is enough to tell a noisy run. A gate counts its outliers
// instead, and a simulation with cores=0 does not depend on the machine.
func (p *planner) chooseControl(g *results.Group, members []Variant) *results.Control {
	working := slices.DeleteFunc(slices.Clone(members), func(v Variant) bool { return v.RejectsLoad })
	if p.SkipsControls || p.Kind == results.RunGate || !g.Compares() || len(working) < 2 {
		return nil
	}
	original := xslices.Prefer(working, func(v Variant) bool { return v.ID == g.Baseline })
	if original.HasFreeCPU() {
		return nil
	}

	first, hasFirst := p.firstControls[original.IsSimulated()]
	if hasFirst && g.Goal.Purpose != results.PurposeChoose {
		return &first
	}
	control := results.Control{Variant: results.VariantID(len(p.variants) + p.controls), Original: original.ID}
	p.controls++
	if !hasFirst {
		p.firstControls[original.IsSimulated()] = control
	}
	return &control
}
