package overview

import (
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

func mixedSizesSections(r *report.Report) []doc.Section {
	return tableSections(r, MixedSizesID, "Mixed sizes", mixedSizesTable(r))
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
	small := "small-" + results.MetricP99
	large := results.CostToLarge(small)
	t := doc.Table{
		Title: fmt.Sprintf("%s but %s with %s, %s, %s", formatValueSize(first),
			humanize.Percent(ratio), first.Config["large-value-size"], describeStorage(first), describeLink(first)),
		Columns: slices.Concat(
			doc.TextColumns("chunking"),
			doc.NumberColumns("chunk-size", "p99 of small", "change", phrase.CILabel, "p50 of large"),
		),
	}
	for _, v := range variants {
		change, interval := changeCells(v)
		t.AddRow(v.Variant.Config["chunking"], v.Variant.Config["chunk-size"],
			report.MetricCell(v, small).PlainText(), change, interval, report.MetricCell(v, large).PlainText())
	}
	return t
}
