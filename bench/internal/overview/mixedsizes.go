package overview

import (
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report/phrase"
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
		if results.IsWorkloadSetting(name) && name != "nodes" || name == "peer-transport" {
			conditions = append(conditions, field.Name)
		}
	}
	return keepsOwnLoad(m, "mixed-sizes", conditions...)
}

// nameChunking names a variant in a sentence. What pacing gains depends on the size of its chunks.
func nameChunking(v, _ *results.Variant) string {
	return phrase.Settings(v.Config, []string{"chunking", "chunk-size"})
}

// presentMixedSizes puts the tail latency of small puts beside the latency of the large ones.
func presentMixedSizes(c comparison) finding {
	large := tableColumn{heading: "large puts, p50", metric: results.CostToLarge("small-" + results.MetricP99)}
	f := finding{table: c.table("strategy", nameWithDefault, "small puts, p99", large), advice: c.advice()}
	if paced := c.with("chunking", "paced"); len(paced) > 0 && c.result.Recommends(paced[0].Variant.ID) &&
		c.avoids(c.baseline) {
		f.advice = "If small and large puts share a slow link, use chunking=paced with " +
			phrase.Setting("chunk-size", paced[0].Variant.Config["chunk-size"]) + "."
		f.reason = "The leader then proposes a large value a few chunks at a time, so small puts can commit in between."
	}
	return f
}
