package judge

import (
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/analysis/answer"
)

// findRemedy returns the value of [answer.Result.Remedy] for a result that has its pair. If the group's baseline has
// failed, any variant will do that is reliable and not beaten, although it may not be known as the best.
func (j *judge) findRemedy(r *answer.Result) string {
	if r.Baseline == j.group.Baseline {
		isBetter := r.Avoids(r.Baseline) && !r.Avoids(r.Pair.Variant) && r.Pair.ClearGain() != nil
		isCalmer := r.Confidence > 0 && r.Pair != nil && j.Run.AvoidsElections(j.Run.Variant(r.Pair.Variant))
		if isBetter || isCalmer {
			return r.Pair.Variant
		}
		return ""
	}
	unbeaten := answer.VariantsOf(r.UndecidedFor(
		answer.ReasonImprecise, answer.ReasonRivalUnknown, answer.ReasonTradeOff, answer.ReasonNotComparable,
		answer.ReasonUnexercised))
	for _, id := range append([]string{r.Best}, r.Variants()...) {
		isContestant := r.Recommends(id) || slices.Contains(unbeaten, id)
		if isContestant && analysis.CheckReliable(j.Samples(id)) == nil {
			return id
		}
	}
	return ""
}
