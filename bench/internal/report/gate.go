package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// FormatGate states the outcome of a regression gate. The text begins with PASSED, REGRESSION,
// INCONCLUSIVE or NOT COMPARED.
func FormatGate(g *analysis.GateResult) string {
	loss := "a loss of more than " + humanize.Percent(g.MaxRegression)
	row := decisiveRow(g)
	switch {
	case len(g.Violations) > 0:
		violations := humanize.Plural(len(g.Violations), "consistency violation")
		return fmt.Sprintf("REGRESSION: %s; the first: %s.", violations, g.Violations[0])
	case g.Status == analysis.GateRegression && row == nil:
		return "REGRESSION: " + phrase.SlowStarts(g.SlowStarts) + "."
	case g.Status == analysis.GateRegression:
		return "REGRESSION: " + formatGateRow(row)
	case g.Status == analysis.GatePassed && g.TooFewStarts:
		return "PASSED: " + loss + " is ruled out. Ruling out rare slow starts takes more repetitions."
	case g.Status == analysis.GatePassed:
		return "PASSED: " + loss + " is ruled out."
	case g.Status == analysis.GateNotCompared && row != nil:
		return "NOT COMPARED: " + formatGateRow(row)
	case row != nil:
		return "INCONCLUSIVE: " + formatGateRow(row)
	}

	text := "INCONCLUSIVE: " + loss + " is neither confirmed nor ruled out. "
	if widest := widestOpenRow(g); widest != nil {
		subject := phrase.Join(" at ", results.MetricByKey(widest.Metric).Quantity, widest.Load)
		text += fmt.Sprintf("The %s may be up to %s worse. ", subject, formatMaxLoss(widest))
	}
	if g.Incomplete {
		return text + "Let the run finish."
	}
	return text + "Raise --repetitions or use a quieter machine."
}

// decisiveRow returns the row that FormatGate cites as the reason for a gate's status, or nil. It
// cites the geometric mean only if no single load is a regression.
func decisiveRow(g *analysis.GateResult) *analysis.Comparison {
	if len(g.Violations) > 0 || g.Status == analysis.GatePassed {
		return nil
	}
	var regression, problem *analysis.Comparison
	for i := range g.Rows { // the geometric mean comes last
		switch row := &g.Rows[i]; {
		case row.Gate == analysis.GateRegression:
			if regression == nil || row.Load != analysis.Geomean {
				regression = row
			}
		case row.Problem != nil:
			problem = row
		}
	}
	if g.Status == analysis.GateRegression {
		return regression
	}
	return problem
}

// widestOpenRow returns the inconclusive load with the largest possible loss, or nil.
func widestOpenRow(g *analysis.GateResult) *analysis.Comparison {
	var widest *analysis.Comparison
	for i := range g.Rows {
		row := &g.Rows[i]
		open := row.Gate == analysis.GateInconclusive && row.MaxLoss != nil && row.Load != analysis.Geomean
		if open && (widest == nil || *row.MaxLoss > *widest.MaxLoss) {
			widest = row
		}
	}
	return widest
}

func formatGateRow(row *analysis.Comparison) string {
	if row.Problem != nil {
		return phrase.Join(": ", row.Load, phrase.Problem(row)) + "."
	}
	return phrase.Join(": ", row.Load, phrase.Comparison(row)) + "."
}

// loadsTable compares one change with its baseline under each load, and on average.
func (r *Report) loadsTable() doc.Table {
	rows := r.Summary.Loads
	gate := r.Summary.Gate
	metric := columnOf(rows[0].Metric).Name
	headings := []string{metric, "baseline", "change [" + phrase.CILabel + "]"}
	if gate != nil {
		headings = append(headings, "max loss")
	}
	t := doc.Table{Columns: slices.Concat(doc.TextColumns("load"), doc.NumberColumns(headings...), doc.TextColumns("verdict"))}

	// The detail of a problem is too long for a cell. It gets a note, unless it has been shown
	// already.
	shown := map[string]bool{"": true}
	if gate != nil {
		if row := decisiveRow(gate); row != nil && row.Problem != nil {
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
		if gate != nil {
			cells = append(cells, formatMaxLoss(row))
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

// formatMaxLoss formats the largest loss that a row has not ruled out. A bound is rounded up.
func formatMaxLoss(row *analysis.Comparison) string {
	if row.MaxLoss == nil {
		return doc.Missing
	}
	return fmt.Sprintf("%.1f%%", math.Ceil(*row.MaxLoss*1000)/10)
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
