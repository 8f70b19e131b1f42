package tables

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
)

// VariantsSection lists all measured variants on the page, each with its details.
func VariantsSection(r *report.Report) doc.Section {
	if len(r.Answer.Results) == 0 {
		return doc.Section{}
	}
	if r.Findings.Figures != nil {
		return loadDetailsSection(r, shownColumns(r, PrimaryMetric(r)))
	}
	var tables []doc.ExpandableTable
	for _, all := range resultsByTable(r) {
		tables = append(tables, expandableTable(r, measuredVariants(r, all, r.Findings.Chart == nil)))
	}
	help := "Expand a row for its details."
	if slices.ContainsFunc(tables, func(t doc.ExpandableTable) bool { return t.PlotTitle != "" }) {
		help += " The axis of the dot plot does not always start at zero."
	}
	sideCurves := plot.CurveSections(r, true)
	return doc.Section{ID: "variants", Title: "Variants", Detail: doc.Full, Blocks: append(doc.Blocks(tables),
		doc.Paragraph{Text: help, Tone: doc.Soft},
		doc.Properties{Layout: doc.Legend, Items: Legend(r)},
		doc.Fold{Title: fmt.Sprintf("Curves (%d)", len(sideCurves)), Blocks: doc.Blocks(sideCurves)},
	)}
}

// References lists the variants that are measured only for reference, such as the A/A
// controls. Each has the columns of its baseline.
func References(r *report.Report) []doc.ExpandableTable {
	byTable := resultsByTable(r)
	if len(byTable) == 0 {
		byTable = append(byTable, nil) // references need no result
	}
	tableOf := func(id string) int {
		hasVariant := func(result answer.Result) bool { return slices.Contains(result.Variants(), id) }
		return max(0, slices.IndexFunc(byTable, func(all []answer.Result) bool {
			return slices.ContainsFunc(all, hasVariant)
		}))
	}
	var tables []doc.ExpandableTable
	for n, all := range byTable {
		var group variantGroup
		for i := range r.Summary.Variants {
			v := &r.Summary.Variants[i]
			if v.Variant.Role != results.RoleMeasured && tableOf(r.ComparisonOf(v.Variant.ID).Baseline) == n {
				group.Rows = append(group.Rows, variantRow{VariantSummary: v})
			}
		}
		if len(group.Rows) > 0 {
			list := newVariantList(r, all)
			list.Groups = []variantGroup{group}
			tables = append(tables, expandableTable(r, list))
		}
	}
	return tables
}

func expandableTable(r *report.Report, list variantList) doc.ExpandableTable {
	t := doc.ExpandableTable{Subject: "variant", PlotTitle: list.PlotTitle}
	for _, c := range list.Columns {
		t.Columns = append(t.Columns, doc.Column{Heading: c.Name, Hint: c.Title})
	}
	timeSeries := plot.TimeSeries(r)
	for _, group := range list.Groups {
		rows := doc.RowGroup{Title: group.Title}
		if group.Plot != nil {
			rows.Axis = group.Plot.AxisHTML()
		}
		for _, v := range group.Rows {
			row := doc.Row{
				ID:      v.Variant.ID,
				Name:    v.Name,
				Remark:  annotation(v.VariantSummary),
				Details: variantDetails(r, v.VariantSummary, list.detailColumns, timeSeries[v.Variant.ID]),
			}
			if group.Plot != nil {
				row.Plot = group.Plot.DotHTML(v.Plotted)
			}
			switch {
			case v.Variant.Role != results.RoleMeasured:
				row.Name = r.FullName(v.VariantSummary)
			case v.needsConditions(&group) || row.Name == "":
				row.Name = cmp.Or(r.Label(v.VariantSummary), r.FullName(v.VariantSummary))
			}
			if v.IsGood {
				row.Highlight = "recommended"
			}
			for _, c := range list.Columns {
				row.Cells = append(row.Cells, doc.Cell(c.cell(v.VariantSummary)))
			}
			rows.Rows = append(rows.Rows, row)
		}
		t.Groups = append(t.Groups, rows)
	}
	return t
}

// variantList holds variants with their columns. expandableTable converts it for the page, and
// variantsTable for the brief report.
type variantList struct {
	Columns   []column // of the main table
	Groups    []variantGroup
	PlotTitle string // the metric of the dot plot; empty if there is none

	detailColumns []column
}

// variantGroup holds the variants of one result.
type variantGroup struct {
	Title string         // the conditions of the result
	Plot  *chart.DotPlot // nil if there is nothing to compare
	Rows  []variantRow
}

type variantRow struct {
	*answer.VariantSummary
	Key        param.Key         // unlike that of the summary, it is empty only if the variant chooses no compared setting
	Name       string            // Key as text
	Conditions map[string]string // of its result
	IsGood     bool              // it is to be used
	IsBaseline bool              // of the other rows
	IsPaired   bool              // it is a side of the deciding pair
	Plotted    stats.Estimate    // its dot in the group's Plot, or zero
}

// newVariantList returns an empty list with the columns for some results.
func newVariantList(r *report.Report, all []answer.Result) variantList {
	var list variantList
	for _, c := range shownColumns(r, primaryMetricOf(r, all)) {
		if c.section == "" {
			list.Columns = append(list.Columns, c)
		} else {
			list.detailColumns = append(list.detailColumns, c)
		}
	}
	return list
}

// needsConditions reports whether a row has conditions that the title of its group does not give. A table without
// columns for them then names the row by its label.
func (row *variantRow) needsConditions(group *variantGroup) bool {
	return group.Title == "" && len(row.Conditions) > 0
}

// measuredVariants lists the variants of some results, with a group for each. Variants that are compared
// with nothing share the first group. With a dot plot, each group is sorted from best to worst.
func measuredVariants(r *report.Report, all []answer.Result, withPlot bool) variantList {
	list := newVariantList(r, all)
	var ungrouped variantGroup
	for i := range all {
		group := newVariantGroup(r, &all[i])
		if len(group.Rows) == 1 {
			ungrouped.Rows = append(ungrouped.Rows, group.Rows...)
			continue
		}
		if withPlot {
			group.addDotPlot(&list.Columns[0])
			list.PlotTitle = list.Columns[0].Title
		}
		list.Groups = append(list.Groups, group)
	}
	if len(ungrouped.Rows) > 0 {
		list.Groups = slices.Insert(list.Groups, 0, ungrouped)
	}
	return list
}

func newVariantGroup(r *report.Report, result *answer.Result) variantGroup {
	group := variantGroup{Title: r.FormatConditions(result.Conditions)}
	comparedAxes := r.ComparedAxes(result)
	for _, id := range result.Variants() {
		v := r.Variant(id)
		key := v.Key
		if len(key) == 0 {
			key = v.Variant.Key(comparedAxes...)
		}
		name := v.Variant.NoteElectionTimeout(key).Flags()
		if name == "" && len(result.Variants()) > 1 && v.Variant.Baseline {
			name = "baseline"
		}
		group.Rows = append(group.Rows, variantRow{
			VariantSummary: v,
			Key:            key,
			Name:           name,
			Conditions:     result.Conditions,
			IsGood:         result.Recommends(id),
			IsBaseline:     id == result.Baseline && len(result.Rows) > 1,
			IsPaired:       result.IsPaired(id),
		})
	}
	return group
}

// addDotPlot sorts the group's rows by a column, from best to worst, and plots it on one axis.
func (g *variantGroup) addDotPlot(c *column) {
	var estimates []stats.Estimate
	baseline := 0.0
	for i := range g.Rows {
		row := &g.Rows[i]
		if e := row.Metrics[c.Key]; !row.Failed && !results.IsFailedLatency(c.Key, e.Center) {
			row.Plotted = e // a failure has no position
		}
		estimates = append(estimates, row.Plotted)
		if row.IsBaseline && !row.Plotted.Scattered {
			baseline = row.Plotted.Center
		}
	}

	slices.SortStableFunc(g.Rows, func(a, b variantRow) int {
		valueA := a.Plotted.Center
		valueB := b.Plotted.Center
		if c.HigherIsBetter || valueA == 0 || valueB == 0 { // failures go last
			return cmp.Compare(valueB, valueA)
		}
		return cmp.Compare(valueA, valueB)
	})

	if len(g.Rows) > 1 && g.Rows[1].Plotted.Center != 0 { // a single dot has nothing to be compared with
		g.Plot = chart.NewDotPlot(estimates, baseline, c.format)
	}
}
