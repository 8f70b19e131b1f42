package overview

import (
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/param"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// pointlessMixedSizes implements [Part.Pointless].
func pointlessMixedSizes(m *experiment.Matrix) string {
	if reason := pointlessStrategies(m); reason != "" {
		return reason
	}
	// Under other conditions, the fixed rate may overload the cluster or never fill the link.
	var conditions []string
	for _, field := range m.Variants[0].Settings.All() {
		name := setting.NameOf(field.Name)
		if param.IsWorkload(name) && name != param.Nodes.Name || name == param.PeerTransport.Name {
			conditions = append(conditions, field.Name)
		}
	}
	return keepsOwnLoad(m, "mixed-sizes", conditions...)
}

// nameChunking names a variant in a sentence. What pacing gains depends on the size of its chunks.
func nameChunking(v, _ *results.Variant) string {
	return param.Select(v.Config, param.Chunking.Name, param.ChunkSize.Name).Flags()
}

// presentMixedSizes puts the tail latency of small puts beside the latency of the large ones.
func presentMixedSizes(c comparison) finding {
	large := tableColumn{heading: "large puts, p50", metric: results.CostToLarge("small-" + results.MetricP99)}
	f := finding{table: c.table("strategy", nameWithDefault, "small puts, p99", large), advice: c.advice()}
	if paced := c.with(param.ChunkingPaced); len(paced) > 0 && c.result.Recommends(paced[0].Variant.ID) &&
		c.avoids(c.baseline) {
		f.advice = "If small and large puts share a slow link, use chunking=paced with " +
			param.ChunkSize.In(paced[0].Variant.Config).Flag() + "."
		f.reason = "The leader then proposes a large value a few chunks at a time, so small puts can commit in between."
	}
	return f
}
