package overview

import (
	"slices"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
)

// scale holds the rows of a run that are compared by the same metric, and whose bars therefore share an axis.
type scale struct {
	load    string
	metric  *results.Metric
	bars    []bar
	longest float64
}

type bar struct {
	report.Row

	name, value string
	length      float64
}

// scalesOf returns the rows of a run's tables. It omits those without a value, which the conclusion or the checks name.
func scalesOf(r *report.Report) []scale {
	var scales []scale
	for _, t := range r.Findings.Tables {
		s := scale{metric: results.MetricByKey(t.Metric)}
		var sizes []string
		for _, row := range t.Rows {
			v := r.Variant(row.Variant)
			if length := tables.BarLength(v, t.Metric); length > 0 {
				value := tables.MetricCell(v, t.Metric).PlainText()
				s.bars = append(s.bars, bar{Row: row, name: nameOf(r, t, row), value: value, length: length})
				s.longest = max(s.longest, length)
				sizes = append(sizes, phrase.ValueSizes(v.Variant.Config))
			}
		}
		if len(slices.Compact(sizes)) == 1 { // otherwise the rows name them
			s.load = sizes[0]
		}
		if len(s.bars) > 0 {
			scales = append(scales, s)
		}
	}
	return scales
}

// smallTable has the value and the bar of each variant, followed by its latency if the run is descriptive, and
// otherwise by its change.
func smallTable(r *report.Report) doc.Table {
	var t doc.Table
	for i, s := range scalesOf(r) {
		if i == 0 {
			t.Columns = append([]doc.Column{{Heading: s.load}, {Heading: s.metric.Name, Numeric: true}, {}}, lastColumns(r)...)
		} else { // a table of its own would take a further line, and have its bars elsewhere
			t.AddRow(s.load, s.metric.Name, "", "", "")
		}
		for _, b := range s.bars {
			t.AddRow(append([]string{b.name, b.value, doc.Bar(b.length, s.longest, tables.BarWidth)}, lastCells(r, b.Row)...)...)
		}
	}
	t.DropEmptyColumns()
	return t
}

// barCharts draws the rows of the [smallTable]. The bar of a baseline is gray.
func barCharts(r *report.Report) []*chart.Chart {
	var charts []*chart.Chart
	for _, s := range scalesOf(r) {
		c := &chart.Chart{Title: s.load, X: plot.ValueAxis(s.metric, s.longest)}
		for _, b := range s.bars {
			segment := chart.Segment{Style: chart.Color(0), Length: b.length}
			if b.IsBaseline {
				segment.Style = chart.Rest
			}
			text := phrase.Aside(b.value, phrase.ChangeOrVerdict(b.Change))
			c.Bars = append(c.Bars, chart.Bar{Label: b.name, Text: text, Segments: []chart.Segment{segment}})
		}
		charts = append(charts, c)
	}
	return charts
}

// lastColumns returns the two columns that follow the bars. A narrow terminal drops one of them before the bars.
func lastColumns(r *report.Report) []doc.Column {
	if r.Run.Design.IsDescriptive() {
		return []doc.Column{{Heading: "p50", Numeric: true, Priority: doc.Minor}, {Heading: "p99", Numeric: true}}
	}
	interval := phrase.CILabel
	if r.HasIntervalsFromSlices() {
		interval += " from slices"
	}
	return []doc.Column{{Heading: "change", Numeric: true}, {Heading: interval, Numeric: true, Priority: doc.Minor}}
}

// lastCells returns a row's cells in the [lastColumns].
func lastCells(r *report.Report, row report.Row) []string {
	switch v := r.Variant(row.Variant); {
	case r.Run.Design.IsDescriptive():
		return []string{
			tables.MetricCell(v, results.MetricP50).PlainText(), tables.MetricCell(v, results.MetricP99).PlainText(),
		}
	case row.IsBaseline:
		return []string{phrase.BaselineLabel, ""}
	}
	change, interval := phrase.ChangeCells(row.Change)
	return []string{change, interval}
}

// nameOf names a row by its settings, after its load if the table has several.
func nameOf(r *report.Report, t report.Table, row report.Row) string {
	v := r.Variant(row.Variant)
	if r.Run.Design.IsDescriptive() || len(row.Key) == 0 {
		return phrase.OrBaseline(r.Label(v))
	}
	load := ""
	if slices.ContainsFunc(t.Rows, func(other report.Row) bool { return other.Group != row.Group }) {
		load = r.Heading(r.ResultOf(row.Variant))
	}
	return phrase.Join(", ", load, row.Key.WithoutNotes().Flags())
}
