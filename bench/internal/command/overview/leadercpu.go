package overview

import (
	"cmp"
	"fmt"
	"strings"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/profiles"
	"raftlab/bench/internal/results"
	"raftlab/internal/humanize"
)

// leaderCPUSection stands in for the profiles in the brief form.
func leaderCPUSection(r *report.Report) doc.Section {
	total, layers := leaderCPU(r)
	if total == "" {
		return doc.Section{}
	}
	return doc.Section{
		ID:       "leader-cpu",
		Title:    "Leader CPU",
		Subtitle: describeRow(r.Variant(r.Summary.Profiles.Leaders[0].Variant)) + ": " + total + " per operation",
		Detail:   doc.Brief,
		Blocks:   doc.Paragraphs(layers),
	}
}

// shortLayerNames has the layers whose own name is unclear or not spelled as in prose.
var shortLayerNames = map[results.Layer]string{
	results.LayerScheduler: "Go scheduler",
	results.LayerMemory:    "malloc and GC",
	results.LayerGRPC:      "gRPC",
	results.LayerRaft:      "Raft",
}

// leaderCPU returns the leader's CPU time per operation in the baseline, and a list of
// the layers that take most of it. Both are empty without such a profile.
func leaderCPU(r *report.Report) (total, byLayer string) {
	if profiles.LeaderDir(r) == "" {
		return "", ""
	}
	leader := &r.Summary.Profiles.Leaders[0]
	if !r.Variant(leader.Variant).Variant.Baseline { // the baseline's profile trial has failed
		return "", ""
	}
	const maxLayers = 6
	var layers []string
	for _, layer := range leader.Layers[:min(len(leader.Layers), maxLayers)] {
		name := cmp.Or(shortLayerNames[results.Layer(layer.Name)], layer.Name)
		layers = append(layers, fmt.Sprintf("%s %.0f%%", name, 100*layer.Share))
	}
	byLayer = strings.Join(layers, ", ")
	if leader.FewSamples {
		byLayer += fmt.Sprintf(" (only %d samples)", leader.Samples)
	}
	return humanize.Latency(leader.CPUNs), byLayer
}
