package report

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/stats"
)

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
	*analysis.VariantSummary
	Name        string            // omits the conditions
	Conditions  map[string]string // of its result
	Recommended bool              // significantly better than the baseline, with the best estimate
	Best        bool              // significantly better than every other variant
	Plotted     stats.Estimate    // its dot in the group's Plot, or zero
}

func (r *Report) newVariantList() variantList {
	var list variantList
	for _, c := range r.columns() {
		if c.section == "" {
			list.Columns = append(list.Columns, c)
		} else {
			list.detailColumns = append(list.detailColumns, c)
		}
	}
	return list
}

// measuredVariants lists the measured variants, grouped by result. Variants that are compared with
// nothing share the first group. With a dot plot, each group is sorted from best to worst.
func (r *Report) measuredVariants(withPlot bool) variantList {
	list := r.newVariantList()
	var ungrouped variantGroup
	for i := range r.Summary.Results {
		group := r.newVariantGroup(&r.Summary.Results[i])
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

func (r *Report) newVariantGroup(result *analysis.Result) variantGroup {
	group := variantGroup{Title: r.FormatConditions(result.Conditions)}
	comparedAxes := slices.DeleteFunc(r.VaryingAxes(), func(axis string) bool {
		_, isCondition := result.Conditions[axis]
		return isCondition
	})
	for _, id := range result.Variants {
		v := r.Variant(id)
		name := phrase.WithElectionTimeout(cmp.Or(v.Name, phrase.Settings(v.Variant.Params, comparedAxes)), &v.Variant)
		if name == "" && len(result.Variants) > 1 && v.Variant.Baseline {
			name = "baseline"
		}
		group.Rows = append(group.Rows, variantRow{
			VariantSummary: v,
			Name:           name,
			Conditions:     result.Conditions,
			Recommended:    result.Best == id && result.Kind == analysis.UseBest,
			Best:           result.Best == id && result.SignificantlyBest(),
		})
	}
	return group
}

// variantsTable returns the measured variants as a table for the terminal, with as many columns as
// fit. It omits those that curves show. If there are more than maxVariants others, it shows only
// baselines and recommended variants.
func (r *Report) variantsTable(maxVariants int) doc.Table {
	list := r.measuredVariants(false)
	// The number of keys merely follows from the value size.
	axes := slices.DeleteFunc(r.ConditionAxes(), func(axis string) bool { return axis == "keys" })
	hasLimits := list.Columns[len(list.Columns)-1].Key == limitKey
	useSubheadings := slices.ContainsFunc(axes, r.hasLongValues) || hasLimits && len(axes) > 0
	if useSubheadings {
		axes = nil
	}
	// See joinTable for these.
	columns := slices.DeleteFunc(list.Columns, func(c column) bool { return slices.Contains(joinMetrics, c.Key) })
	if len(r.Summary.Results) <= analysis.MaxDetailedResults { // the conclusions state the deltas
		columns = slices.DeleteFunc(columns, func(c column) bool { return c.Key == deltaKey })
	}

	headings := []string{columns[0].Name, r.rangeHeading(columns[0].Key)}
	for _, c := range columns[1:] {
		headings = append(headings, c.Name)
	}
	t := doc.Table{Columns: slices.Concat(doc.TextColumns(axes...), doc.TextColumns("variant"), doc.NumberColumns(headings...))}
	if hasLimits {
		t.Columns[len(t.Columns)-1].Numeric = false
	}

	total := 0
	for i := range list.Groups {
		group := &list.Groups[i]
		group.Rows = slices.DeleteFunc(group.Rows, func(row variantRow) bool { return r.isLeftToCurves(row.Variant.ID) })
		total += len(group.Rows)
	}
	omitted := false
	fewSamples := map[string]bool{} // by column heading
	for _, group := range list.Groups {
		for i, row := range group.Rows {
			if useSubheadings && (i == 0 || group.Title == "") {
				t.AddRow(r.FormatConditions(row.Conditions))
			}
			if total > maxVariants && i > 0 && !row.Recommended {
				omitted = true
				continue
			}
			t.AddRow(row.plainCells(axes, columns, fewSamples)...)
		}
	}
	if hasLimits { // make room for its text
		moveSettingToHeading(&t, len(axes))
	}
	t.Fit(len(axes) + 2) // the conditions, the name and the primary metric

	if omitted {
		t.Notes = append(t.Notes,
			fmt.Sprintf("Only baselines and recommended variants are shown; the HTML report has all %d.",
				len(r.Run.MeasuredVariants())))
	}
	if slices.ContainsFunc(t.Headings(), func(heading string) bool { return fewSamples[heading] }) {
		t.Notes = append(t.Notes, FewSamplesNote)
	}
	return t
}

// plainCells returns the row's conditions, name and values. The first value is followed by its
// range. It adds the name of each column whose value carries the FewSamplesMark to fewSamples.
func (row *variantRow) plainCells(axes []string, columns []column, fewSamples map[string]bool) []string {
	var cells []string
	for _, axis := range axes {
		cells = append(cells, phrase.SettingValue(axis, row.Conditions[axis]))
	}
	cells = append(cells, row.Name)
	for i := range columns {
		var value Cell
		if columns[i].Key == limitKey {
			cells = append(cells, LimitCell(row.VariantSummary).Text)
			continue
		}
		if !row.Failed {
			value = columns[i].cell(row.VariantSummary)
		}
		if value.FewSamples {
			fewSamples[columns[i].Name] = true
		}
		cells = append(cells, value.PlainText())
		if i == 0 {
			cells = append(cells, cmp.Or(value.Range, doc.Missing))
		}
	}
	return cells
}

// hasLongValues reports whether a condition, such as events, is too wide for a column of its own.
func (r *Report) hasLongValues(axis string) bool {
	return slices.ContainsFunc(r.Summary.Results, func(result analysis.Result) bool {
		return len(result.Conditions[axis]) > doc.TextWidth/4
	})
}

// rangeHeading labels the intervals that the measured variants have for a metric.
func (r *Report) rangeHeading(metric string) string {
	var estimates []stats.Estimate
	for _, variant := range r.Run.MeasuredVariants() {
		estimates = append(estimates, r.Variant(variant.ID).Metrics[metric])
	}
	return phrase.IntervalHeading(estimates)
}
