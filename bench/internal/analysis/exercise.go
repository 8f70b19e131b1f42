package analysis

import (
	"maps"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/internal/xslices"
)

// Two values of a setting measure alike if the load gives the setting nothing to do, and that is no
// reason to recommend either. This file tells such comparisons from the counters that each setting
// declares as its evidence. Package experiment rejects the settings whose lack of effect is certain
// before a run.

// isRuledOut reports whether a trial has a counter, and the counter shows no effect. A node of an older
// build lacks some counters, and a trial in which a node has exited lacks all.
func isRuledOut(t *results.Trial, counter string) bool {
	n, isCounted := t.Counters[counter]
	if counter == results.CounterCompressionSaved {
		// Keys and headers shrink even if the values are random. A saving that is too small to be a
		// relevant gain on a saturated link says nothing about values that do compress.
		return isCounted && float64(n) <= stats.EquivalenceMargin*float64(t.Counters[results.CounterWireBytes])
	}
	return isCounted && n == 0
}

// mayHaveCounted reports whether any of the counters shows an effect in a trial of any of the variants,
// or is unknown.
func (a *Analyzer) mayHaveCounted(counters []string, variants ...*results.Variant) bool {
	for _, v := range variants {
		for _, t := range a.Run.TrialsOf(v.ID, results.TrialMeasured) {
			if slices.ContainsFunc(counters, func(counter string) bool { return !isRuledOut(t, counter) }) {
				return true
			}
		}
	}
	return false
}

// isTooSmall reports whether a variant has written, and each of its entries exceeded its value of an axis.
func (a *Analyzer) isTooSmall(axis string, v *results.Variant) bool {
	return v.EveryWriteExceeds(axis) &&
		a.mayHaveCounted([]string{results.CounterCommands}, v) &&
		!a.mayHaveCounted([]string{results.CounterPacedChunks}, v)
}

// Unexercised returns what the load lacks to tell two variants apart, or nil if any of the settings
// that differ may have had an effect.
func (a *Analyzer) Unexercised(id, twinID string) *answer.Unexercised {
	v := &a.samples[id].Variant
	twin := &a.samples[twinID].Variant
	if !a.samples[id].Worked() || !a.samples[twinID].Worked() || !twin.IsRaftkv() && !twin.Hosted {
		return nil
	}

	evidence := a.Run.Experiment.Evidence
	var found *answer.Unexercised
	for _, axis := range a.Run.Experiment.Axes {
		if !v.DiffersIn(axis, twin) {
			continue
		}
		if a.isTooSmall(axis, v) && a.isTooSmall(axis, twin) {
			found = &answer.Unexercised{Variants: []string{id, twinID}, Setting: axis, IsTooSmall: true}
			continue
		}
		counters := evidence[axis]
		if len(counters) == 0 || a.mayHaveCounted(counters, v, twin) {
			return nil
		}
		found = &answer.Unexercised{Variants: []string{id, twinID}, Setting: axis, Lacks: counters[0]}
	}
	// An axis also acts through the defaults that are derived from it, as max-message-size does through
	// chunk-size.
	hasEffect := func(name string) bool {
		isDerived := !v.DiffersIn(name, twin) && v.Setting(name) != twin.Setting(name)
		return isDerived && a.mayHaveCounted(evidence[name], v, twin)
	}
	if found == nil || slices.ContainsFunc(slices.Collect(maps.Keys(evidence)), hasEffect) {
		return nil
	}

	if results.EvidenceOf(found.Lacks).NeedsWrites && !a.mayHaveCounted([]string{results.CounterCommands}, v, twin) {
		found.Lacks = results.CounterCommands
	}
	return found
}

// VariantsAlong returns the IDs of the variants that differ from the given one at most in an axis, in
// ascending order of it. It leaves out a 0 that stands for "unlimited" or "automatic".
func (a *Analyzer) VariantsAlong(axis, id string) []string {
	aligned := xslices.Filter(a.Run.MeasuredVariants(), func(other *results.Variant) bool {
		return a.differOnlyIn(axis, other, &a.samples[id].Variant)
	})
	points := sortedPoints(axis, aligned)
	var ids []string
	for _, p := range points {
		ids = append(ids, p.Variant)
	}
	return ids
}
