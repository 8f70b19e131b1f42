package overview

import (
	"maps"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/kv/setting"
)

// pointlessMixedSizes implements [Part.Pointless].
func pointlessMixedSizes(m *experiment.Matrix) string {
	if reason := pointlessStrategies(m); reason != "" {
		return reason
	}
	// Under other conditions, the fixed rate may overload the cluster or never fill the link.
	var conditions []string
	for _, key := range slices.Sorted(maps.Keys(m.Variants[0].Config)) {
		name := setting.NameOf(key)
		if param.IsWorkload(name) && name != param.Nodes.Name || name == param.PeerTransport.Name {
			conditions = append(conditions, key)
		}
	}
	return keepsOwnLoad(m, "mixed-sizes", conditions...)
}

// presentMixedSizes puts the tail latency of small puts beside the latency of the large ones.
func presentMixedSizes(c comparison) finding {
	large := tableColumn{heading: "large puts, p50", metric: results.CostToLarge("small-" + results.MetricP99)}
	percentile := strings.TrimPrefix(results.MetricByKey(c.result.Metric).Name, "small-")
	f := finding{
		tables:       []doc.Table{c.table(param.Chunking.Name, nameWithDefault, "small puts, "+percentile, large)},
		advice:       c.advice(),
		diagramLabel: func(v *answer.VariantSummary) string { return v.KeyInGroup.Flags() },
	}
	paced := c.with(param.ChunkingPaced)
	if len(paced) == 0 || !c.result.Recommends(paced[0].Variant.ID) || !c.avoids(c.baseline) {
		return f
	}
	// What pacing gains depends on the size of its chunks. Without group commit, each of them can cost an fsync.
	choice := "use chunking=paced with " + param.ChunkSize.In(paced[0].Variant.Config).Flag() +
		", unless fsyncs are slow and the log has no group commit."
	f.advice = "If small and large puts share a slow link, " + choice
	f.reason = "The leader then proposes a large value a few chunks at a time, so small puts can commit in between."
	if change := c.ComparisonOf(paced[0].Variant.ID).OrBestCase(); change.Matters() && describeDecrease(change) != "" {
		f.summary = "On a slow link, " + choice + " It lowers the " + percentile + " latency of small puts by " +
			describeDecrease(change) + "."
	}
	return f
}
