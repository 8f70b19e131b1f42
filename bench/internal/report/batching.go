package report

import (
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// BatchingScope says how far the verdicts of a run on the batching of proposals reach. It returns "" if
// the run has none.
func BatchingScope(r *Report) string {
	var limits []string
	var waiting string
	for _, result := range r.Summary.Results {
		for _, c := range result.Comparisons {
			v := r.Run.Variant(c.Variant)
			baseline := r.Run.Variant(c.Baseline)
			for _, axis := range analysis.ChangedAxes(r.Run, v, baseline) {
				limits = append(limits, proposalLimit(axis, v, baseline)...)
			}
			winner, loser := v, baseline
			if !c.Improves() {
				winner, loser = baseline, v
			}
			if c.Ratio.Significant() && awaitsClients(winner) && !awaitsClients(loser) {
				waiting = "The gain from waiting vanishes as the think time or the round trip nears the time of an fsync."
			}
		}
	}
	slices.Sort(limits)
	limits = slices.Compact(limits)
	switch len(limits) {
	case 0:
		return waiting
	case 1:
		return phrase.Join(" ", limits[0]+" limits only proposals, not appends or fsyncs.", waiting)
	}
	return phrase.Join(" ", humanize.List(limits)+" limit only proposals, not appends or fsyncs.", waiting)
}

// proposalLimit names an axis in which two variants differ, if it limits the proposals of one of them.
func proposalLimit(axis string, v, w *results.Variant) []string {
	name := setting.NameOf(axis)
	strategies := []string{v.LeaderSetting("batching"), w.LeaderSetting("batching")}
	switch {
	case name == "batching" && slices.Contains(strategies, "none"):
		return []string{"batching=none"}
	case (name == "batch-count" || name == "batch-size") && strategies[0] == strategies[1]:
		return []string{name}
	}
	return nil
}

// awaitsClients reports whether a variant delays proposals so that a closed loop shares an fsync.
func awaitsClients(v *results.Variant) bool {
	waits := slices.Contains([]string{"linger", "adaptive"}, v.LeaderSetting("batching"))
	return waits && v.LeaderSetting("storage") == "wal" && v.Rate() == 0
}
