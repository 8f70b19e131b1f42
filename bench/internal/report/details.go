package report

import (
	"fmt"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// variantsSection lists all measured variants on the page, each with its details.
func variantsSection(r *Report) doc.Section {
	list := r.measuredVariants(r.Findings.Chart == nil)
	if len(list.Groups) == 0 {
		return doc.Section{}
	}
	help := "Values are medians with their 95% CI, or with min–max if there are fewer than six repetitions. " +
		"Latencies at a fixed rate are estimated over all trials instead, and an SLO search shows those of one trial. " +
		"Expand a row for its latency breakdown, resource usage and time series."
	if list.PlotTitle != "" {
		help += " In the dot plot, the dashed line is the baseline, and a filled dot is significantly better " +
			"than every other variant. Its axis does not always start at zero."
	}
	sideCurves := r.curveSections(true)
	return doc.Section{ID: "variants", Title: "Variants", Detail: doc.Full, Blocks: []doc.Block{
		expandableTable(r, list),
		doc.Paragraph{Text: help, Tone: doc.Soft},
		doc.Properties{Layout: doc.Legend, Items: Legend(r)},
		doc.Fold{Title: fmt.Sprintf("Curves (%d)", len(sideCurves)), Blocks: doc.Blocks(sideCurves)},
	}}
}

// referencesTable lists the variants that are measured only for reference, such as the echo server
// and the A/A controls.
func referencesTable(r *Report) doc.ExpandableTable {
	var group variantGroup
	for i := range r.Summary.Variants {
		if v := &r.Summary.Variants[i]; v.Variant.Role != results.RoleMeasured {
			group.Rows = append(group.Rows, variantRow{VariantSummary: v})
		}
	}
	if len(group.Rows) == 0 {
		return doc.ExpandableTable{}
	}
	list := r.newVariantList()
	list.Groups = []variantGroup{group}
	return expandableTable(r, list)
}

func expandableTable(r *Report, list variantList) doc.ExpandableTable {
	t := doc.ExpandableTable{Subject: "variant", PlotTitle: list.PlotTitle}
	for _, c := range list.Columns {
		t.Columns = append(t.Columns, doc.Column{Heading: c.Name, Hint: c.Title})
	}
	for _, group := range list.Groups {
		rows := doc.RowGroup{Title: group.Title}
		if group.Plot != nil {
			rows.Axis = group.Plot.AxisHTML()
		}
		for _, v := range group.Rows {
			row := doc.Row{
				ID:      v.Variant.ID,
				Name:    v.Name,
				Remark:  annotation(r, v.VariantSummary),
				Details: variantDetails(r, v.VariantSummary, list.detailColumns),
			}
			if group.Plot != nil {
				row.Plot = group.Plot.DotHTML(v.Plotted)
			}
			if group.Title == "" {
				row.Name = r.FullName(v.VariantSummary)
			}
			if v.Variant.Baseline && (rows.Title != "" || rows.Axis != "") {
				row.Badge = "baseline"
			}
			if v.Best {
				row.Highlight = "significantly better than every other variant"
			}
			for _, c := range list.Columns {
				row.Cells = append(row.Cells, c.cell(v.VariantSummary).styled())
			}
			rows.Rows = append(rows.Rows, row)
		}
		t.Groups = append(t.Groups, rows)
	}
	return t
}

// variantDetails returns what the page shows when a variant's row is expanded.
func variantDetails(r *Report, v *analysis.VariantSummary, columns []column) []doc.Block {
	var metrics doc.Columns
	for _, title := range []string{sectionOperations, sectionStageMeans, sectionStageTails, sectionMore, sectionResources} {
		list := doc.Properties{Title: title}
		for _, c := range columns {
			if value := c.cell(v).styled(); c.section == title && value.Text != "" {
				list.Items = append(list.Items,
					doc.Property{Name: c.Name, Hint: c.Title, Value: value.Text, Range: value.Range, Tone: value.Tone})
			}
		}
		metrics.Blocks = append(metrics.Blocks, list)
	}
	profile := doc.Commands{Title: "CPU profile"}
	if command := pprofCommand(r, v.Variant.ID); command != "" {
		profile.Items = []doc.Command{{Line: command}}
	}
	return []doc.Block{
		describeFailure(v),
		doc.Paragraph{Text: "Its files in the run directory start with " + v.Variant.ID + ".", Tone: doc.Soft},
		metrics,
		figures(r.timeSeriesCharts(v.Variant.ID)),
		profile,
	}
}

// describeFailure says why a variant failed or hit a limit, and what its metrics cover.
func describeFailure(v *analysis.VariantSummary) doc.Paragraph {
	var p doc.Paragraph
	var covered string
	switch {
	case v.Limit != nil:
		p = doc.Paragraph{Text: v.Error}
		covered = "before that"
	case v.Failed:
		p = doc.Paragraph{Text: "Failed: " + v.Error, Tone: doc.Bad}
		covered = "that succeeded"
	}
	if covered != "" && v.Trials > 0 {
		p.Text += ". The metrics cover the trials " + covered + "."
	}
	return p
}

// storageDescriptions explains the values of storage, whose names are not self-explanatory.
var storageDescriptions = map[string]string{
	"wal":    "the Raft log is in a write-ahead log on disk",
	"memory": "the Raft log is in memory",
}

// Legend explains the values of target, calls and storage, for those that the run varies.
func Legend(r *Report) []doc.Property {
	var legend []doc.Property
	add := func(axis string, describe func(value string) string) {
		values := r.ValuesOf(axis)
		for _, value := range values {
			if description := describe(value); description != "" && len(values) > 1 {
				legend = append(legend, doc.Property{Name: phrase.Setting(axis, value), Value: description})
			}
		}
	}
	add("target", func(value string) string {
		if system := r.Targets.Lookup(value); system != nil && system.OwnSettings {
			return system.Usage
		}
		return ""
	})
	add("calls", func(value string) string { return phrase.Calls(value).Description })
	add("storage", func(value string) string { return storageDescriptions[value] })
	return legend
}

// annotation returns the small print below a variant's name on the page.
func annotation(r *Report, v *analysis.VariantSummary) string {
	switch {
	case v.Limit != nil: // it has a column of its own
		return ""
	case v.Failed:
		return "failed"
	}
	return r.Findings.Annotations[v.Variant.ID]
}
