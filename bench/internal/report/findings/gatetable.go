package findings

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
)

// gateTable has the rows of a gate, each with its largest possible loss and its status. The detail of a
// problem is too long for a cell, so it gets a note, unless the verdict has already given it.
func gateTable(r *report.Report, g *answer.Gate) doc.Table {
	first := &g.Rows[0]
	t := doc.Table{Columns: slices.Concat(
		doc.TextColumns("load"),
		doc.NumberColumns(results.MetricByKey(first.Metric).Name, "baseline", "change ["+phrase.CILabel+"]", "max loss"),
		doc.VerdictColumn("verdict"),
	)}
	shown := map[string]bool{"": true}
	if row := decisiveRow(g); row != nil && row.Problem != nil {
		_, detail := phrase.DescribeProblem(&row.Comparison)
		shown[detail] = true
	}
	for i := range g.Rows {
		row := &g.Rows[i]
		load := loadLabel(row, first)
		value := func(id string) string { return tables.MetricCell(r.Variant(id), row.Metric).PlainText() }
		verdict, detail := string(row.Status), ""
		switch {
		case row.Problem != nil:
			verdict, detail = phrase.DescribeProblem(&row.Comparison)
		case row.Load == answer.Geomean && row.Status == answer.GatePassed: // an average passes no build
			verdict = ""
		}
		if !shown[detail] {
			shown[detail] = true
			t.Notes = append(t.Notes, load+": "+phrase.Problem(&row.Comparison)+".")
		}
		change := phrase.Join(" ", formatPreciseDelta(row.Ratio), phrase.Bound(&row.Comparison))
		t.AddRow(load, value(row.Variant), value(row.Baseline), change, formatMaxLoss(row), verdict)
	}
	return t
}

// loadLabel names a row by its load, and by its change and metric if those differ from the first's.
func loadLabel(row, first *answer.GateRow) string {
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
	return phrase.Join(" ", percent(ratio.Center), humanize.Bounds(percent(ratio.Lo), percent(ratio.Hi)))
}
