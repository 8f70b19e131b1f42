package analysis

import (
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/warning"
	"raftlab/kv/setting"
)

// checkLatentStall warns if only the size of its proposals sets a working variant apart from one that
// stalled on an oversized append. It stalls too as soon as a follower has a backlog.
func (a *Analyzer) checkLatentStall(v *Samples) *warning.Warning {
	if !v.Worked() {
		return nil
	}
	mayBoundAppends := func(axis string) bool { return !slices.Contains(param.ProposalLimits, setting.NameOf(axis)) }
	for _, other := range a.Run.MeasuredVariants() {
		if limit := a.samples[other.ID].Limit; limit == nil || limit.Kind != results.LimitStalls {
			continue
		}
		if !slices.ContainsFunc(results.ChangedAxes(a.Run.Experiment.Axes, &v.Variant, other), mayBoundAppends) {
			return new(warning.LatentStall.New("variant", v.NameInSentence()).About(v.Variant.ID))
		}
	}
	return nil
}
