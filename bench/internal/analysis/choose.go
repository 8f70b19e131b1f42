package analysis

import (
	"slices"

	"raftlab/bench/internal/stats"
)

// guaranteeAxes are the settings that change the store's guarantees or the faults it faces. Users
// don't choose them by speed alone, so comparing them yields a TradeOff and not a recommendation.
var guaranteeAxes = []string{"nodes", "storage", "sync", "read", "tls", "topology", "events"}

// evidence is everything on which the kind of a result depends.
type evidence struct {
	// Result has the comparisons, with their failures and warnings, but no conclusion yet.
	*Result

	tooShort         bool // the trials of the only variant were too short for its metric
	tradesGuarantees bool // the variants differ in what they guarantee
	sweepsLoad       bool // the variants differ only in their load
	isOnlySurvivor   bool // only one variant works, and it is not the experiment's baseline

	tied []string // see tiedForBest
}

// choose concludes what the evidence supports. The first case that applies decides, and nothing changes
// the conclusion afterward.
func choose(e evidence) ResultKind {
	improves := func(c Comparison) bool { return c.Improves() }
	improvesSomeOperation := func(c Comparison) bool {
		return c.Verdict == stats.Better || c.anyOperationIs(stats.Better)
	}

	switch {
	case e.tooShort:
		return Inconclusive
	case len(e.Variants) == 1:
		return SingleVariant
	case e.Repetitions < e.MinRepetitions:
		return Inconclusive
	case len(e.Comparisons) == 0, len(e.Unexercised) > 0 && len(e.WithoutFailures()) == 0:
		return NotExercised
	case e.Warning() != nil: // the variant that it concerns may be the best
		return Inconclusive
	case e.tradesGuarantees:
		return TradeOff
	case e.Unmeasured() != nil, e.sweepsLoad && e.mayHideGain():
		return Inconclusive
	case e.sweepsLoad:
		return LoadSweep
	case e.tied != nil:
		return Tie
	case e.isOnlySurvivor, slices.ContainsFunc(e.Comparisons, improves):
		return UseBest
	case slices.ContainsFunc(e.Comparisons, improvesSomeOperation):
		return TradeOff
	case e.isUndecided():
		return Inconclusive
	}
	return KeepBaseline
}

// gatherEvidence compares the variants of a result. working are those that have values.
func (a *Analyzer) gatherEvidence(r *Result, working []*Samples) evidence {
	hasTrueBaseline := working[0].Variant.Baseline
	guarantees := slices.Concat(guaranteeAxes, a.Run.Experiment.GuaranteeAxes)
	variesInGroup := func(axis string) bool { return a.variesIn(r, axis) }
	e := evidence{
		Result:           r,
		tooShort:         len(r.Variants) == 1 && working[0].tooShort(r.Metric),
		tradesGuarantees: hasTrueBaseline && slices.ContainsFunc(guarantees, variesInGroup),
		sweepsLoad:       a.groups.loadAxis != "" && len(working) > 1,
		isOnlySurvivor:   len(working) == 1 && !hasTrueBaseline,
	}

	a.setBaseline(r, working[0])
	if r.Repetitions < r.MinRepetitions {
		return e
	}
	if e.sweepsLoad && r.Warning() == nil {
		a.findSaturation(r, working)
	}
	a.setAsideUnexercised(r)
	e.tied = a.tiedForBest(r)
	return e
}

// describeChoice names the best variant of a result whose kind is known, and explains its lead.
func (a *Analyzer) describeChoice(r *Result) {
	if r.Repetitions < r.MinRepetitions || r.Warning() != nil {
		return
	}
	if r.Kind != TradeOff {
		r.SortComparisons()
	}
	if r.Kind == UseBest || r.Kind == TradeOff {
		r.Best = firstImprovement(r)
	}
	if r.Kind == UseBest {
		r.Best = a.withFewestChanges(r, r.Best)
		r.Contenders = a.contenders(r, r.Best)
	}
	if a.groups.loadAxis == "" { // latency is expected to grow with the load
		r.Attribution = a.attribute(r)
	}
	r.Edges = a.edgesOf(r)
}

// findSaturation advances the baseline to the first load that no other load significantly beats.
func (a *Analyzer) findSaturation(r *Result, loads []*Samples) {
	isBetter := func(c Comparison) bool { return c.Verdict == stats.Better }
	for _, next := range loads[1:] {
		if slices.ContainsFunc(r.Comparisons, isBetter) {
			a.setBaseline(r, next)
		}
	}
}

// firstImprovement returns the first variant that improves on the baseline, or else the baseline.
func firstImprovement(r *Result) string {
	for _, c := range r.Comparisons {
		if c.Improves() {
			return c.Variant
		}
	}
	return r.Baseline
}

// withFewestChanges keeps a result from recommending a change that is not known to help. It prefers
// a contender that improves on the baseline with only some of the best variant's changes.
func (a *Analyzer) withFewestChanges(r *Result, best string) string {
	contenders := a.contenders(r, best)
	changes := a.changesOf(r, best)
	isExtra := func(change string) bool { return !slices.Contains(changes, change) }
	fewest := len(changes)
	for _, c := range r.Comparisons {
		if !slices.Contains(contenders, c.Variant) || !c.Improves() {
			continue
		}
		if own := a.changesOf(r, c.Variant); len(own) < fewest && !slices.ContainsFunc(own, isExtra) {
			best = c.Variant
			fewest = len(own)
		}
	}
	return best
}

// changesOf returns the settings in which a variant differs from the baseline of a result, each as
// "name=value".
func (a *Analyzer) changesOf(r *Result, id string) []string {
	v := &a.samples[id].Variant
	var changes []string
	for _, axis := range a.Run.Experiment.Axes {
		if differIn(axis, v, &a.samples[r.Baseline].Variant) {
			changes = append(changes, FormatSetting(axis, settingOf(v, axis)))
		}
	}
	return changes
}

// contenders returns the variants that the best one is not significantly better than. The best has
// to beat every one of them, so the tests need no correction for multiple comparisons (an
// intersection-union test).
func (a *Analyzer) contenders(r *Result, best string) []string {
	var ids []string
	for _, c := range r.Comparisons {
		if c.Variant == best || c.Fails() {
			continue
		}
		lead := a.ratios(r.Metric, a.Confidence, a.samples[c.Variant], []*Samples{a.samples[best]})[0]
		if lead.Verdict(Direction(r.Metric)) != stats.Better {
			ids = append(ids, c.Variant)
		}
	}
	return ids
}
