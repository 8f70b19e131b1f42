package overview

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// pointlessMixedSizes implements [Part.Pointless].
func pointlessMixedSizes(m *experiment.Matrix) string {
	s := &m.Variants[0].Settings
	switch {
	case !slices.Contains(m.Axes, "chunking"):
		return "chunking=" + s.Get("chunking") + " leaves no strategies to compare"
	case s.Cluster.Nodes == 1:
		return "nodes=1 has no follower to send chunks to"
	}
	// Under other conditions, the fixed rate may overload the cluster or never fill the link.
	for _, field := range s.All() {
		name := setting.NameOf(field.Name)
		isCondition := results.IsWorkloadSetting(name) && name != "nodes" || name == "peer-transport"
		if isCondition && m.IsExplicit(field.Name) {
			return `it has its own load and link; to change ` + field.Name + `, use "raftbench run mixed-sizes"`
		}
	}
	return ""
}

func mixedSizesSections(r *report.Report) []doc.Section {
	charts, _ := doc.First[doc.Charts](doc.Select(report.Sections(r), report.LatencyID)...)
	return []doc.Section{{ID: MixedSizesID, Title: "Mixed sizes", Blocks: []doc.Block{
		mixedSizesTable(r),
		doc.InFull(charts, detailsLink(r)),
	}}}
}

// mixedSizesTable puts the tail latency of small puts beside the latency of the large ones, with a
// row for each chunking strategy.
func mixedSizesTable(r *report.Report) doc.Table {
	variants := report.WorkingVariants(r)
	if len(variants) == 0 {
		return doc.Table{}
	}
	first := &variants[0].Variant
	ratio, _ := strconv.ParseFloat(first.Config["large-value-ratio"], 64)
	small := report.PrimaryMetric(r)
	large := results.CostToLarge(small)
	t := doc.Table{
		Title: fmt.Sprintf("%s but %s with %s, %s", formatValueSize(first),
			humanize.Percent(ratio), first.Config["large-value-size"], describeLink(first)),
		Columns: slices.Concat(
			doc.TextColumns("chunking"),
			doc.NumberColumns("chunk-size", "p99 of small", "change", phrase.CILabel, "p50 of large"),
		),
	}
	for _, v := range variants {
		change, interval := "", "baseline"
		if !v.Variant.Baseline {
			change = phrase.Verdict(v.Ratio)
			if v.Ratio.Significant() {
				change = phrase.Delta(v.Ratio)
			}
			interval = cmp.Or(phrase.DeltaBounds(v.Ratio), doc.Missing)
		}
		t.AddRow(v.Variant.Config["chunking"], v.Variant.Config["chunk-size"],
			report.MetricCell(v, small).PlainText(), change, interval, report.MetricCell(v, large).PlainText())
	}
	return t
}
