package analysis

import (
	"slices"

	"raftlab/bench/internal/stats"
)

// guaranteeAxes are the settings that change the store's guarantees or the faults it faces. Users
// don't choose them by speed alone, so comparing them yields a TradeOff and not a recommendation.
var guaranteeAxes = []string{"storage", "sync", "read", "tls", "topology", "events"}

// choose concludes which variant of a result to use.
func (a *Analyzer) choose(r *Result) {
	switch {
	case len(r.Comparisons) == 0:
		r.Kind = NotExercised
		return
	case r.Warning() != nil: // the variant that it concerns may be the best
		r.Kind = Inconclusive
		return
	}

	working := a.withValues(r)
	r.Kind = a.classify(r, working)
	switch r.Kind {
	case LoadSweep:
		a.findSaturation(r, working)
	case UseBest:
		r.SortComparisons()
		a.selectBest(r)
		a.dropUndecidedChanges(r)
		r.Contenders = a.contenders(r)
		r.Attribution = a.attribute(r)
	case TradeOff:
		a.selectBest(r)
		r.Attribution = a.attribute(r)
	default: // KeepBaseline
		r.SortComparisons()
		r.Attribution = a.attribute(r)
	}

	// Both of these kinds claim that nothing is better, which wide intervals cannot support.
	isUnsupported := r.Kind == LoadSweep && r.mayHideGain() || r.Kind == KeepBaseline && r.isUndecided()
	if isUnsupported || r.baselineDoubt != nil {
		r.Kind = Inconclusive
	}
}

// classify returns the kind of a result whose variants have been compared with working[0].
func (a *Analyzer) classify(r *Result, working []*Samples) ResultKind {
	hasTrueBaseline := working[0].Variant.Baseline
	allOthersFailed := len(working) == 1 && !hasTrueBaseline && r.Unmeasured() == nil
	guarantees := slices.Concat(guaranteeAxes, a.Run.Experiment.GuaranteeAxes)
	variesInGroup := func(axis string) bool { return a.variesIn(r, axis) }
	improves := func(c Comparison) bool { return c.Improves() }
	improvesSomeOperation := func(c Comparison) bool {
		return c.Verdict == stats.Better || c.anyOperationIs(stats.Better)
	}

	switch {
	case hasTrueBaseline && slices.ContainsFunc(guarantees, variesInGroup):
		return TradeOff
	case a.groups.loadAxis != "" && len(working) > 1:
		return LoadSweep
	case allOthersFailed, slices.ContainsFunc(r.Comparisons, improves):
		return UseBest
	case slices.ContainsFunc(r.Comparisons, improvesSomeOperation):
		return TradeOff
	}
	return KeepBaseline
}

// findSaturation advances the baseline to the first load that no other load significantly beats.
func (a *Analyzer) findSaturation(r *Result, loads []*Samples) {
	isBetter := func(c Comparison) bool { return c.Verdict == stats.Better }
	for _, next := range loads[1:] {
		if slices.ContainsFunc(r.Comparisons, isBetter) {
			a.setBaseline(r, next)
		}
	}
	r.SortComparisons()
}

// selectBest recommends the first variant that improves on the baseline, if there is one.
func (a *Analyzer) selectBest(r *Result) {
	for _, c := range r.Comparisons {
		if c.Improves() {
			r.Best = c.Variant
			return
		}
	}
}

// dropUndecidedChanges keeps a result from recommending a change that is not known to help. It prefers
// a contender that improves on the baseline with only some of the best variant's changes.
func (a *Analyzer) dropUndecidedChanges(r *Result) {
	contenders := a.contenders(r)
	changes := a.changesOf(r, r.Best)
	isExtra := func(change string) bool { return !slices.Contains(changes, change) }
	fewest := len(changes)
	for _, c := range r.Comparisons {
		if !slices.Contains(contenders, c.Variant) || !c.Improves() {
			continue
		}
		if own := a.changesOf(r, c.Variant); len(own) < fewest && !slices.ContainsFunc(own, isExtra) {
			r.Best = c.Variant
			fewest = len(own)
		}
	}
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
func (a *Analyzer) contenders(r *Result) []string {
	best := a.samples[r.Best]
	var ids []string
	for _, c := range r.Comparisons {
		if c.Variant == r.Best || c.Fails() {
			continue
		}
		other := a.samples[c.Variant]
		lead := stats.PairedRatio(best.values[r.Metric], other.values[r.Metric], a.Confidence)
		if isPooled(r.Metric, other) {
			lead = a.pooledRatios(r.Metric, a.Confidence, other, []*Samples{best})[0]
		}
		if lead.Verdict(Direction(r.Metric)) != stats.Better {
			ids = append(ids, c.Variant)
		}
	}
	return ids
}
