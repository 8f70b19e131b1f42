package gate

import (
	"fmt"
	"math"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// FormatGate states the outcome of a regression gate. The text begins with PASSED, REGRESSION,
// INCONCLUSIVE or NOT COMPARED.
func FormatGate(g *Result) string {
	loss := "a loss of more than " + humanize.Percent(g.MaxRegression)
	row := DecisiveRow(g)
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
		text += fmt.Sprintf("The %s may be up to %s worse. ", subject, FormatMaxLoss(widest))
	}
	if g.Incomplete {
		return text + "Let the run finish."
	}
	return text + "Raise --repetitions or use a quieter machine."
}

// DecisiveRow returns the row that FormatGate cites as the reason for a gate's status, or nil. It
// cites the geometric mean only if no single load is a regression.
func DecisiveRow(g *Result) *analysis.Comparison {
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
func widestOpenRow(g *Result) *analysis.Comparison {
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

// FormatMaxLoss formats the largest loss that a row has not ruled out. A bound is rounded up.
func FormatMaxLoss(row *analysis.Comparison) string {
	if row.MaxLoss == nil {
		return doc.Missing
	}
	return fmt.Sprintf("%.1f%%", math.Ceil(*row.MaxLoss*1000)/10)
}
