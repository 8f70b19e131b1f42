package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/stats"
)

// tablesSection has the main tables of the brief report, below the conditions.
func tablesSection(r *Report, maxVariants int) doc.Section {
	return doc.Section{ID: "tables", Detail: doc.Brief, Blocks: slices.Concat(
		doc.Paragraphs(r.Conditions().Lines()...),
		doc.Blocks(resultTables(r, maxVariants)),
		[]doc.Block{joinTable(r, maxVariants)},
	)}
}

// resultTables returns the tables of the study, or else a table of up to maxVariants variants.
func resultTables(r *Report, maxVariants int) []doc.Table {
	if len(r.Findings.Tables) > 0 || len(r.Summary.Results) == 0 {
		return r.Findings.Tables
	}
	return []doc.Table{variantsTable(r, maxVariants)}
}

// maxConditionColumns is the number of conditions beyond which their columns would crowd out the
// metrics, so that they become subheadings.
const maxConditionColumns = 3

// variantsTable returns the measured variants for the brief report, with as many columns as
// fit. It omits those that curves show. If there are more than maxVariants others, it shows only
// baselines and recommended variants.
func variantsTable(r *Report, maxVariants int) doc.Table {
	list := measuredVariants(r, false)
	// The number of keys merely follows from the value size.
	axes := slices.DeleteFunc(r.ConditionAxes(), func(axis string) bool { return axis == "keys" })
	hasLimits := list.Columns[len(list.Columns)-1].Key == limitKey
	useSubheadings := len(axes) > maxConditionColumns || hasLongValues(r.Summary.Results, axes) ||
		hasLimits && len(axes) > 0
	if useSubheadings {
		axes = nil
	}
	// See joinTable for these.
	columns := slices.DeleteFunc(list.Columns, func(c column) bool { return slices.Contains(joinMetrics, c.Key) })
	if len(r.Summary.Results) <= analysis.MaxDetailedResults { // the conclusions state the deltas
		columns = slices.DeleteFunc(columns, func(c column) bool { return c.Key == deltaKey })
	}

	headings := []string{columns[0].Name, rangeHeading(r, columns[0].Key)}
	for _, c := range columns[1:] {
		headings = append(headings, c.Name)
	}
	t := doc.Table{Columns: slices.Concat(
		doc.TextColumns(axes...), doc.TextColumns("variant"), doc.NumberColumns(headings...),
	)}
	if hasLimits {
		t.Columns[len(t.Columns)-1].Numeric = false
	}

	total := 0
	for i := range list.Groups {
		group := &list.Groups[i]
		group.Rows = slices.DeleteFunc(group.Rows, func(row variantRow) bool { return isLeftToCurves(r, row.Variant.ID) })
		total += len(group.Rows)
	}
	omitted := false
	for _, group := range list.Groups {
		for i, row := range group.Rows {
			if useSubheadings && (i == 0 || group.Title == "") {
				t.AddRow(r.FormatConditions(row.Conditions))
			}
			if total > maxVariants && i > 0 && !row.Recommended {
				omitted = true
				continue
			}
			t.AddRow(row.plainCells(axes, columns)...)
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
	return t
}

// plainCells returns the row's conditions, name and values. The first value is followed by its
// range.
func (row *variantRow) plainCells(axes []string, columns []column) []string {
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
		cells = append(cells, value.PlainText())
		if i == 0 {
			cells = append(cells, cmp.Or(value.Range, doc.Missing))
		}
	}
	return cells
}

// hasLongValues reports whether one of some conditions, such as events, is too wide for a column of
// its own.
func hasLongValues(all []analysis.Result, axes []string) bool {
	return slices.ContainsFunc(all, func(result analysis.Result) bool {
		return slices.ContainsFunc(axes, func(axis string) bool { return len(result.Conditions[axis]) > doc.TextWidth/4 })
	})
}

// rangeHeading labels the intervals that the measured variants have for a metric.
func rangeHeading(r *Report, metric string) string {
	var estimates []stats.Estimate
	for _, variant := range r.Run.MeasuredVariants() {
		estimates = append(estimates, r.Variant(variant.ID).Metrics[metric])
	}
	return phrase.IntervalHeading(estimates)
}

// moveSettingToHeading shortens a column whose cells all give a value of the same setting, such as
// "chunking=none": the setting becomes the heading, and the cells keep the values.
func moveSettingToHeading(t *doc.Table, column int) {
	rows := slices.DeleteFunc(slices.Clone(t.Rows), doc.IsSubheading)
	if len(rows) == 0 {
		return
	}
	name, _, _ := strings.Cut(rows[0][column], "=")
	isOther := func(row []string) bool {
		return !strings.HasPrefix(row[column], name+"=") || strings.Count(row[column], "=") > 1
	}
	if slices.ContainsFunc(rows, isOther) {
		return
	}
	t.Columns[column].Heading = name
	for _, row := range rows {
		row[column] = strings.TrimPrefix(row[column], name+"=")
	}
}
