package analysis

import (
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// ProposalSettings shape proposals, which Raft merges again into appends of up to append-size.
var ProposalSettings = []string{"batching", "linger", "batch-count", "batch-size"}

// AppendSettings limit an append.
var AppendSettings = []string{"append-size", "append-count"}

// checkLatentStall warns if only the size of its proposals sets a working variant apart from one that
// stalled on an oversized append. It stalls too as soon as a follower has a backlog.
func (a *Analyzer) checkLatentStall(v *Samples) *results.Warning {
	if !v.Worked() {
		return nil
	}
	mayBoundAppends := func(axis string) bool { return !slices.Contains(ProposalSettings, setting.NameOf(axis)) }
	for _, other := range a.Run.MeasuredVariants() {
		if limit := a.samples[other.ID].Limit; limit == nil || limit.Kind != results.LimitStalls {
			continue
		}
		if !slices.ContainsFunc(results.ChangedAxes(a.Run.Experiment.Axes, &v.Variant, other), mayBoundAppends) {
			return new(results.WarnLatentStall.New("variant", orBaseline(v.Name)).About(v.Variant.ID))
		}
	}
	return nil
}
