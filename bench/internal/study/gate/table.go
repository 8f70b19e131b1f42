package gate

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// loadsTable compares one change with its baseline under each load, and on average. It has a row
// for each of Summary.Loads, and the verdict is its last column. The detail of a problem is too
// long for a cell, so it gets a note, unless it is the one that the conclusion has already
// explained.
func loadsTable(r *report.Report, explained string) doc.Table {
	rows := r.Summary.Loads
	t := doc.Table{Columns: slices.Concat(
		doc.TextColumns("load"),
		doc.NumberColumns(results.MetricByKey(rows[0].Metric).Name, "baseline", "change ["+phrase.CILabel+"]"),
		doc.TextColumns("verdict"),
	)}
	shown := map[string]bool{"": true, explained: true}
	for i := range rows {
		row := &rows[i]
		load := loadLabel(row, &rows[0])
		value := func(id string) string {
			text := report.MetricCell(r.Variant(id), row.Metric).Text
			return cmp.Or(text, doc.Missing)
		}
		verdict, detail := string(row.Verdict), ""
		if row.Problem != nil {
			verdict, detail = phrase.DescribeProblem(row)
		}
		if !shown[detail] {
			shown[detail] = true
			t.Notes = append(t.Notes, load+": "+phrase.Problem(row)+".")
		}
		change := phrase.Join(" ", formatPreciseDelta(row.Ratio), phrase.Bound(row))
		t.AddRow(load, value(row.Variant), value(row.Baseline), change, verdict)
	}
	return t
}

// loadLabel names a row by its load, and by its change and metric if those differ from the first's.
func loadLabel(row, first *analysis.Comparison) string {
	label := row.Load
	if row.Name != first.Name {
		label = phrase.Join(" ", label, row.Name)
	}
	if row.Metric != first.Metric {
		label = phrase.Join(", ", label, results.MetricByKey(row.Metric).Name)
	}
	return cmp.Or(label, "all operations")
}

// formatPreciseDelta formats a ratio and its interval with one decimal, since the limit of a gate
// is typically a few percent: "-3.1% [-4.0%, -2.2%]".
func formatPreciseDelta(ratio stats.Estimate) string {
	percent := func(x float64) string { return fmt.Sprintf("%+.1f%%", 100*(x-1)) }
	switch {
	case ratio.N == 0:
		return doc.Missing
	case !ratio.HasInterval():
		return percent(ratio.Center)
	}
	return fmt.Sprintf("%s [%s, %s]", percent(ratio.Center), percent(ratio.Lo), percent(ratio.Hi))
}

// showLoads makes a table of loads the main table of a report, and gives it a section on the page.
func showLoads(f *report.Findings, t doc.Table) {
	f.Tables = []doc.Table{t}
	f.Sections = []doc.Section{{ID: "loads", Title: "Change by load", Detail: doc.Full, Blocks: []doc.Block{t}}}
}
