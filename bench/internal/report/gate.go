package report

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study/gate"
)

// loadsTable compares one change with its baseline under each load, and on average.
func (r *Report) loadsTable() doc.Table {
	rows := r.Summary.Loads
	var g *gate.Result
	if r.Summary.Gate != "" {
		g = gate.Evaluate(r.Run)
	}
	metric := columnOf(rows[0].Metric).Name
	headings := []string{metric, "baseline", "change [" + phrase.CILabel + "]"}
	if g != nil {
		headings = append(headings, "max loss")
	}
	t := doc.Table{Columns: slices.Concat(doc.TextColumns("load"), doc.NumberColumns(headings...), doc.TextColumns("verdict"))}

	// The detail of a problem is too long for a cell. It gets a note, unless it has been shown
	// already.
	shown := map[string]bool{"": true}
	if g != nil {
		if row := gate.DecisiveRow(g); row != nil && row.Problem != nil {
			_, detail := phrase.DescribeProblem(row)
			shown[detail] = true
		}
	}

	for i := range rows {
		row := &rows[i]
		load := loadLabel(row, &rows[0])
		column := columnOf(row.Metric)
		cells := []string{
			load,
			cmp.Or(column.cell(r.Variant(row.Variant)).Text, doc.Missing),
			cmp.Or(column.cell(r.Variant(row.Baseline)).Text, doc.Missing),
			formatPreciseDelta(row.Ratio),
		}
		if g != nil {
			cells = append(cells, gate.FormatMaxLoss(row))
		}

		verdict := cmp.Or(string(row.Gate), string(row.Verdict))
		switch {
		case row.Problem != nil:
			var detail string
			verdict, detail = phrase.DescribeProblem(row)
			if !shown[detail] {
				shown[detail] = true
				t.Notes = append(t.Notes, load+": "+phrase.Problem(row)+".")
			}
		case row.Load == analysis.Geomean && row.Gate == analysis.GatePassed: // an average passes no build
			verdict = ""
		}
		t.AddRow(append(cells, verdict)...)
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
		label = phrase.Join(", ", label, columnOf(row.Metric).Name)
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

// loadsSection shows loadsTable on the page.
func (r *Report) loadsSection() doc.Section {
	if r.Summary.Loads == nil {
		return doc.Section{}
	}
	t := r.loadsTable()
	t.Title = ""
	return doc.Section{ID: "loads", Title: "Change by load", Detail: doc.Full, Blocks: []doc.Block{t}}
}
