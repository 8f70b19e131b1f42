package overview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/rank"
)

// pointlessSettings implements [Part.Pointless].
func pointlessSettings(m *experiment.Matrix) string {
	if len(m.Measured()) == 1 {
		return "every setting that it compares is fixed or has no effect"
	}
	return ""
}

func settingsSections(r *report.Report) []doc.Section {
	return append([]doc.Section{settingsSection(r), leaderCPUSection(r)}, profileSections(r)...)
}

// settingsSection shows the effect of each setting. The page also explains the settings.
func settingsSection(r *report.Report) doc.Section {
	legend := doc.Properties{Layout: doc.Legend}
	defaults := experiment.DefaultSettings(r.Targets)
	for _, s := range defaults.All() {
		if slices.Contains(r.VaryingAxes(), s.Name) {
			legend.Items = append(legend.Items, doc.Property{Name: s.Name, Value: s.Usage})
		}
	}
	t := settingsTable(r)
	section := doc.Section{ID: SettingsID, Title: "Settings", Blocks: []doc.Block{
		t,
		doc.InFull(legend, detailsLink(r)),
	}}
	if len(t.Rows) == 0 {
		section.Detail = doc.Full
	}
	return section
}

// leaderCPUSection stands in for the profiles in the brief form.
func leaderCPUSection(r *report.Report) doc.Section {
	total, layers := leaderCPU(r)
	return doc.Section{
		ID:       "leader-cpu",
		Title:    "Leader CPU",
		Subtitle: total + " per operation, for the baseline above",
		Detail:   doc.Brief,
		Blocks:   doc.Paragraphs(layers),
	}
}

// settingsTable has a row for each change of a setting, with its effect and its verdict.
func settingsTable(r *report.Report) doc.Table {
	if len(r.Summary.Results) == 0 || r.Summary.Results[0].Baseline == "" {
		return doc.Table{}
	}
	result := &r.Summary.Results[0]
	t := doc.Table{
		Title: describeLoad(r) + "; baseline " + r.PrimaryValue(result, result.Baseline),
		Columns: slices.Concat(
			doc.TextColumns("setting", "default → tried"),
			doc.NumberColumns(results.MetricByKey(result.Metric).Quantity, phrase.CILabel),
			doc.TextColumns("verdict"),
		),
		Notes: []string{r.ExplainUnexercised(result)},
	}
	addRow := func(c *analysis.Comparison, cells ...string) {
		name := rank.ChangedSetting(r, c)
		before, _ := rank.DescribeChange(r, c)
		t.AddRow(append([]string{name, before + " → " + r.Variant(c.Variant).Variant.Params[name]}, cells...)...)
	}
	for _, c := range result.WithoutFailures() {
		delta := doc.Missing
		if c.Ratio.N > 0 {
			delta = phrase.Delta(c.Ratio)
		}
		addRow(&c, delta, cmp.Or(phrase.DeltaBounds(c.Ratio), doc.Missing), phrase.Verdict(c.Ratio))
	}
	for _, u := range result.Unexercised {
		addRow(&r.Variant(u.Variants[0]).Comparison, doc.Missing, doc.Missing, "not exercised")
	}
	return t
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
	if r.LeaderProfileDir() == "" {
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
