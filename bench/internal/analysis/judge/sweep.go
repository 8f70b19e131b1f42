package judge

import (
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/stats"
	"raftlab/internal/xslices"
)

// findSaturation concludes a result whose variants differ only in their load. They are not alternatives,
// so none gets advice. The best is the first load that no other significantly beats, and what decides is
// how much its best rival gains.
func (j *judge) findSaturation(r *answer.Result) {
	loads := xslices.Filter(r.Variants(), func(id string) bool { return slices.Contains(j.working, j.Samples(id)) })
	isBetter := func(c answer.Comparison) bool { return c.Verdict == stats.Better }
	point := j.compareWith(j.Samples(loads[0]))
	for _, next := range loads[1:] {
		if hasVerdicts(&point) && slices.ContainsFunc(point.Comparisons(), isBetter) {
			point = j.compareWith(j.Samples(next))
		}
	}
	mayGain := func(c answer.Comparison) bool {
		return c.Ratio.HasInterval() && c.MaxPossibleGain() > stats.EquivalenceMargin
	}

	r.Best = point.Baseline
	r.Pair = decidingPair(j.Run, &point)
	r.Kind = answer.Inconclusive
	if hasVerdicts(&point) && len(point.Unmeasured()) == 0 && !slices.ContainsFunc(point.Comparisons(), mayGain) {
		r.Kind = answer.LoadSweep
	}
}
