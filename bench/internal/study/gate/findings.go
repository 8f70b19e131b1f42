package gate

import (
	"fmt"
	"math"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/compare"
)

// minSuggestedRepetitions is the number of repetitions with which a regression gate can rule out
// rare slow starts.
const minSuggestedRepetitions = 32

// Findings implements [study.Study].
func (s Study) Findings(r *report.Report) report.Findings {
	var f report.Findings
	if g := Evaluate(r.Run); g == nil {
		f = s.Study.Findings(r)
	} else {
		f = compare.NewFindings(r, func(result *analysis.Result) string {
			if result.Kind != Gated {
				return compare.Conclude(r, result)
			}
			return phrase.Comparisons(result.Comparisons) + "."
		})
		f.Stats = leadingStats(r, g)
		f.Verdict = formatVerdict(g)
		f.Failures = nil // the table shows the problem of each row
		showLoads(&f, rowsTable(r, g))
	}
	if f.Repetitions > 0 {
		f.Repetitions = max(f.Repetitions, minSuggestedRepetitions)
	}
	return f
}

// leadingStats shows the status of a gate, and the number that decided it if there is one.
func leadingStats(r *report.Report, g *Result) doc.Stats {
	status := doc.Stat{
		Name:   "Regression gate",
		Value:  phrase.Capitalize(string(g.Status)),
		Detail: "allows a loss of " + humanize.Percent(g.MaxRegression),
	}
	var evidence doc.Stat
	switch g.Status {
	case analysis.GatePassed:
		status.Tone = doc.Better
		if row := widestRow(g, analysis.GatePassed); row != nil {
			name := "Largest possible loss in " + results.MetricByKey(row.Metric).Quantity
			evidence = doc.Stat{Name: name, Value: formatMaxLoss(row), Subject: row.Load}
		}
	case analysis.GateRegression:
		status.Tone = doc.Bad
		if row := decisiveRow(g); row != nil {
			evidence = report.ChangeStat(r, row)
		}
	case analysis.GateInconclusive, analysis.GateNotCompared:
	}
	return doc.Stats{status, evidence}
}

// rowsTable is the table of loads with the largest possible loss and the status of each row.
func rowsTable(r *report.Report, g *Result) doc.Table {
	explained := ""
	if row := decisiveRow(g); row != nil && row.Problem != nil {
		_, explained = phrase.DescribeProblem(row)
	}
	t := loadsTable(r, explained)
	verdict := len(t.Columns) - 1
	for i := range g.Rows {
		switch row := &g.Rows[i]; {
		case row.Problem != nil:
		case row.Load == analysis.Geomean && row.Gate == analysis.GatePassed: // an average passes no build
			t.Rows[i][verdict] = ""
		default:
			t.Rows[i][verdict] = string(row.Gate)
		}
		t.Rows[i] = slices.Insert(t.Rows[i], verdict, formatMaxLoss(&g.Rows[i]))
	}
	t.Columns = slices.Insert(t.Columns, verdict, doc.NumberColumns("max loss")...)
	return t
}

// formatVerdict states the outcome of a regression gate. The text begins with PASSED, REGRESSION,
// INCONCLUSIVE or NOT COMPARED.
func formatVerdict(g *Result) string {
	loss := "a loss of more than " + humanize.Percent(g.MaxRegression)
	row := decisiveRow(g)
	switch {
	case len(g.Violations) > 0:
		violations := humanize.Plural(len(g.Violations), "consistency violation")
		return fmt.Sprintf("REGRESSION: %s; the first: %s.", violations, g.Violations[0])
	case g.Status == analysis.GateRegression && row == nil:
		return "REGRESSION: " + phrase.SlowStarts(g.SlowStarts) + "."
	case g.Status == analysis.GateRegression:
		return "REGRESSION: " + formatRow(row)
	case g.Status == analysis.GatePassed && g.TooFewStarts:
		return "PASSED: " + loss + " is ruled out. Ruling out rare slow starts takes more repetitions."
	case g.Status == analysis.GatePassed:
		return "PASSED: " + loss + " is ruled out."
	case g.Status == analysis.GateNotCompared && row != nil:
		return "NOT COMPARED: " + formatRow(row)
	case row != nil:
		return "INCONCLUSIVE: " + formatRow(row)
	}

	text := "INCONCLUSIVE: " + loss + " is neither confirmed nor ruled out. "
	if widest := widestRow(g, analysis.GateInconclusive); widest != nil {
		subject := phrase.Join(" at ", results.MetricByKey(widest.Metric).Quantity, widest.Load)
		text += fmt.Sprintf("The %s may be up to %s worse. ", subject, formatMaxLoss(widest))
	}
	switch {
	case g.Incomplete:
		return text + "Let the run finish."
	case !g.DependsOnMachine:
		return text + "Raise --repetitions."
	}
	return text + "Raise --repetitions or use a quieter machine."
}

// decisiveRow returns the row that formatVerdict cites as the reason for a gate's status, or nil.
// It cites the geometric mean only if no single load is a regression.
func decisiveRow(g *Result) *analysis.Comparison {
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

// widestRow returns the load with the largest possible loss among those with a status, or nil.
func widestRow(g *Result, status analysis.GateStatus) *analysis.Comparison {
	var widest *analysis.Comparison
	for i := range g.Rows {
		row := &g.Rows[i]
		matches := row.Gate == status && row.MaxLoss != nil && row.Load != analysis.Geomean
		if matches && (widest == nil || *row.MaxLoss > *widest.MaxLoss) {
			widest = row
		}
	}
	return widest
}

func formatRow(row *analysis.Comparison) string {
	if row.Problem != nil {
		return phrase.Join(": ", row.Load, formatProblem(row)) + "."
	}
	return phrase.Join(": ", row.Load, phrase.Comparison(row)) + "."
}

// formatProblem describes the problem of a row, and names the variant if the problem is its own.
func formatProblem(row *analysis.Comparison) string {
	switch row.Problem.Kind {
	case analysis.ProblemFailed, analysis.ProblemFailedTrials, analysis.ProblemLimit: // they start with a verb
		return phrase.Join(" ", row.Name, phrase.Problem(row))
	case analysis.ProblemErrorRate, analysis.ProblemPercentileFailed, analysis.ProblemSlowStarts:
		return phrase.Join(": ", row.Name, phrase.Problem(row))
	default:
		return phrase.Problem(row)
	}
}

// formatMaxLoss formats the largest loss that a row has not ruled out. A bound is rounded up.
func formatMaxLoss(row *analysis.Comparison) string {
	if row.MaxLoss == nil {
		return doc.Missing
	}
	return fmt.Sprintf("%.1f%%", math.Ceil(*row.MaxLoss*1000)/10)
}
