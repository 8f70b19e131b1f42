package analysis

import (
	"slices"

	"raftlab/bench/internal/stats"
)

// findSaturation concludes a result whose variants differ only in their load. They are not
// alternatives, so none is good or to be avoided. It advances the baseline to the first load that
// no other significantly beats.
func (a *Analyzer) findSaturation(r *Result, loads []*Samples) {
	r.Kind = Inconclusive
	if r.Repetitions >= r.MinRepetitions && r.Warning() == nil {
		isBetter := func(c Comparison) bool { return c.Verdict == stats.Better }
		for _, next := range loads[1:] {
			if slices.ContainsFunc(r.Comparisons, isBetter) {
				a.setBaseline(r, next)
			}
		}
		isComplete := r.Repetitions >= r.MinRepetitions && r.Warning() == nil && r.Unmeasured() == nil
		if isComplete && r.MaxPossibleGain() <= stats.EquivalenceMargin {
			r.Kind = LoadSweep
		}
	}
}
