package report

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
)

// fastPathNote gives the share of Raft messages that took the peer fast path, or "" if it is
// unknown. If the variants differ, it names the two extremes. The page and the JSON have the share
// of each variant.
func (r *Report) fastPathNote() string {
	variants := slices.DeleteFunc(slices.Clone(r.Summary.Variants), func(v analysis.VariantSummary) bool {
		return v.Variant.Role != results.RoleMeasured || v.Metrics[results.MetricFastPathFraction].N == 0
	})
	// A backlog never takes the fast path.
	if len(variants) == 0 || r.Run.Experiment.Metric == results.MetricCatchUp {
		return ""
	}
	share := func(v analysis.VariantSummary) float64 { return v.Metrics[results.MetricFastPathFraction].Center }
	byShare := func(a, b analysis.VariantSummary) int { return cmp.Compare(share(a), share(b)) }
	lowest := slices.MinFunc(variants, byShare)
	highest := slices.MaxFunc(variants, byShare)
	low := fmt.Sprintf("%.0f%%", 100*share(lowest))
	high := fmt.Sprintf("%.0f%%", 100*share(highest))

	const subject = "Raft messages on the peer fast path: "
	enabled := func(v analysis.VariantSummary) bool { return v.Variant.Config["peer-fast-path"] != "off" }
	switch {
	case !slices.ContainsFunc(variants, enabled):
		return subject + high + " (peer-fast-path=off)."
	case low == high:
		return subject + high + "."
	}
	return fmt.Sprintf("%sfrom %s (%s) to %s (%s).", subject, low, lowest.Variant.Name, high, highest.Variant.Name)
}
