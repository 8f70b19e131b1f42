package tables

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/xslices"
)

// Variants returns the tables of variants with all their rows.
func Variants(r *report.Report) []doc.Table {
	var tables []doc.Table
	for _, content := range r.Findings.Tables {
		tables = append(tables, build(r, content))
	}
	return tables
}

// Brief is like [Variants] for the brief report. If there are more than maxRows rows, it has only the essential ones.
func Brief(r *report.Report, maxRows int) []doc.Table {
	rowsFrom := func(t report.Table, lowest doc.Priority) []report.Row {
		return xslices.Filter(t.Rows, func(row report.Row) bool { return row.Priority >= lowest })
	}
	total := 0
	for _, content := range r.Findings.Tables {
		total += len(rowsFrom(content, doc.Useful))
	}
	var tables []doc.Table
	for _, content := range r.Findings.Tables {
		content.Rows = rowsFrom(content, doc.Useful)
		if essential := rowsFrom(content, doc.Essential); total > maxRows && len(essential) < len(content.Rows) {
			content.Notes = append(slices.Clip(content.Notes), fmt.Sprintf(
				"Only baselines, the best variants and their rivals are shown; the HTML report has all %d.", len(content.Rows)))
			content.Rows = essential
		}
		tables = append(tables, build(r, content))
	}
	return tables
}

// BarWidth is the length of the longest bar of a group, in characters.
const BarWidth = 12

// build is the only function that formats a table of variants. It omits the columns that have no value.
func build(r *report.Report, content report.Table) doc.Table {
	primary := columnOf(content.Metric)
	others := furtherColumns(r, content.Metric)
	t, addRow := newTable(r, content.Rows)
	t.Title, t.Notes = content.Title, content.Notes

	axisOf := func(row report.Row) string { // the bars of different loads are not compared
		if len(r.Answer.Results) == 1 {
			return ""
		}
		return row.Group
	}
	lengthOf := func(v *answer.VariantSummary) float64 {
		if v.MissesRate() && v.Metrics[primary.Key].Censored { // it grows with the window, and would dwarf the others
			return 0
		}
		return BarLength(v, primary.Key)
	}
	var estimates []stats.Estimate
	var overall float64
	longest, lengths := map[string]float64{}, map[string]int{} // by axis
	for _, row := range content.Rows {
		v := r.Variant(row.Variant)
		estimates = append(estimates, v.Metrics[primary.Key])
		if length := lengthOf(v); length > 0 {
			overall = max(overall, length)
			longest[axisOf(row)] = max(longest[axisOf(row)], length)
			lengths[axisOf(row)]++
		}
	}
	// The interval of a change says more than those of its sides, because it is paired.
	lacksInterval := func(row report.Row) bool {
		return !row.IsBaseline && r.Variant(row.Variant).Worked() && (row.Change == nil || !row.Change.Ratio.HasInterval())
	}
	showsRanges := slices.ContainsFunc(content.Rows, lacksInterval)
	rangePriority := doc.Useful
	if slices.ContainsFunc(content.Rows, func(row report.Row) bool { return row.Change != nil }) {
		rangePriority = doc.Minor
	}

	t.Columns = slices.Concat(t.Columns, []doc.Column{
		{Heading: primary.Name, Hint: primary.Title, Numeric: true},
		{Heading: phrase.IntervalHeading(estimates), Numeric: true, Priority: rangePriority},
		{}, // the bars
		{Heading: "change", Hint: "against the baseline, paired by repetition", Numeric: true},
	}, doc.NumberColumns(phrase.CILabel, "max loss"))
	for _, c := range others {
		t.Columns = append(t.Columns, doc.Column{Heading: c.Name, Hint: c.Title, Numeric: true, Priority: c.priority})
	}
	t.Columns = append(t.Columns, doc.VerdictColumn(content.VerdictHeading)...)

	for _, row := range content.Rows {
		v := r.Variant(row.Variant)
		cell := func(c *column) Cell {
			if !v.Worked() {
				return Cell{}
			}
			return c.cell(v)
		}
		var bar, spread string
		switch {
		case lengths[axisOf(row)] > 1:
			bar = doc.Bar(lengthOf(v), longest[axisOf(row)], BarWidth)
		case len(lengths) > 1: // on an axis of its own, it would always be full
			bar = doc.Bar(lengthOf(v), overall, BarWidth)
		}
		if showsRanges {
			spread = cell(primary).Range
		}
		change, interval := phrase.ChangeCells(row.Change)
		if row.IsBaseline {
			change = phrase.BaselineLabel
		}
		cells := []string{cell(primary).PlainText(), spread, bar, change, interval, row.MaxLoss}
		for _, c := range others {
			cells = append(cells, cell(&c).PlainText())
		}
		addRow(row, append(cells, row.Verdict)...)
	}
	t.DropEmptyColumns()
	return *t
}

// BarLength returns a variant's value of a metric, or 0 if it has none. The bar of a range ends at its center.
func BarLength(v *answer.VariantSummary, metric string) float64 {
	if e := v.Metrics[metric]; v.Worked() && !results.IsFailedLatency(metric, e.Center) {
		return e.Center
	}
	return 0
}

// maxListedSettings is the number of settings beyond which a reader cannot tell which value belongs to which.
const maxListedSettings = 3

// newTable returns a table that has only the column that names some rows. Its heading lists their settings, and its
// cells the values, unless it would be unclear which is which. addRow adds one of the rows with its further cells,
// after its subheading if that is new.
func newTable(r *report.Report, rows []report.Row) (t *doc.Table, addRow func(report.Row, ...string)) {
	settings := xslices.Filter(append([]string{""}, r.Run.Experiment.Axes...), func(name string) bool {
		return slices.ContainsFunc(rows, func(row report.Row) bool { return row.Key.Has(name) })
	})
	hasGap := func(row report.Row) bool {
		return !xslices.All(settings[:min(len(row.Key), len(settings))], row.Key.Has)
	}
	heading, nameOf := strings.Join(settings, ", "), listValues
	if len(settings) == 0 || len(settings) > maxListedSettings || settings[0] == "" || slices.ContainsFunc(rows, hasGap) {
		heading, nameOf = "variant", param.Key.Flags
	}
	t = &doc.Table{Columns: doc.TextColumns(heading), Extras: map[int]doc.RowExtras{}}

	group := ""
	return t, func(row report.Row, cells ...string) {
		if row.Group != group {
			group = row.Group
			t.AddRow(group)
		}
		t.Extras[len(t.Rows)] = doc.RowExtras{ID: row.Variant, Tone: row.Tone}
		t.AddRow(append([]string{cmp.Or(nameOf(row.Key), "default")}, cells...)...)
	}
}

// listValues names a key below a heading that lists its settings.
func listValues(key param.Key) string {
	var values []string
	for _, f := range key {
		value := f.Cell()
		if value != f.Note {
			value = phrase.Aside(value, f.Note)
		}
		values = append(values, value)
	}
	return strings.Join(values, ", ")
}

// references returns the variants that are measured only for reference, such as the A/A controls, by their metric.
func references(r *report.Report) []report.Table {
	var all []report.Table
	for i := range r.Summary.Variants {
		v := &r.Summary.Variants[i]
		if v.Variant.Role == results.RoleMeasured {
			continue
		}
		change := r.ComparisonOf(v.Variant.ID)
		metric := cmp.Or(change.Metric, results.MetricThroughput)
		if len(all) == 0 || all[len(all)-1].Metric != metric {
			all = append(all, report.Table{Metric: metric})
		}
		row := report.Row{Variant: v.Variant.ID, Key: param.Key{{Value: r.FullName(v)}}, Change: change}
		if v.Failed {
			row.Verdict = v.Status()
		}
		all[len(all)-1].Rows = append(all[len(all)-1].Rows, row)
	}
	return all
}
