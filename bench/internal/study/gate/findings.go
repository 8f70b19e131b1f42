package gate

import (
	"fmt"
	"math"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/judge"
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
	g := r.Answer.Gate
	if g == nil {
		return s.Study.Findings(r)
	}
	t := rowsTable(r, g)
	f := report.Findings{ // the table shows the problem of each row, so there are no Failures
		Stats:      leadingStats(r, g),
		Verdict:    formatVerdict(g),
		Incomplete: compare.DescribeIncomplete(r.Run),
		Tables:     []doc.Table{t},
		Sections:   []doc.Section{{ID: "loads", Title: "Change by load", Detail: doc.Full, Blocks: []doc.Block{t}}},
	}
	for i := range r.Answer.Results {
		f.Results = append(f.Results, conclude(r, &r.Answer.Results[i]))
	}
	if repetitions := compare.SuggestRepetitions(r); repetitions > 0 {
		f.Repetitions = max(repetitions, minSuggestedRepetitions)
	}
	return f
}

// conclude states the comparisons under one load.
func conclude(r *report.Report, result *judge.Result) string {
	if result.Kind != judge.Gated {
		return compare.Qualify(r, result, compare.Conclude(r, result))
	}
	return compare.Qualify(r, result, phrase.Comparisons(result.Comparisons())+".")
}

// leadingStats shows the status of a gate, and the number that decided it if there is one.
func leadingStats(r *report.Report, g *judge.Gate) doc.Stats {
	status := doc.Stat{
		Name:   "Regression gate",
		Value:  phrase.Capitalize(string(g.Status)),
		Detail: "allows a loss of " + humanize.Percent(g.MaxRegression),
	}
	var evidence doc.Stat
	switch g.Status {
	case judge.GatePassed:
		status.Tone = doc.Better
		if row := widestRow(g, judge.GatePassed); row != nil {
			name := "Largest possible loss in " + results.MetricByKey(row.Metric).Quantity
			evidence = doc.Stat{Name: name, Value: formatMaxLoss(row), Subject: row.Load}
		}
	case judge.GateRegression:
		status.Tone = doc.Bad
		if row := decisiveRow(g); row != nil {
			evidence = report.ChangeStat(r, &row.Comparison)
		}
	case judge.GateInconclusive, judge.GateNotCompared:
	}
	return doc.Stats{status, evidence}
}

// formatVerdict states the outcome of a regression gate. The text begins with PASSED, REGRESSION,
// INCONCLUSIVE or NOT COMPARED.
func formatVerdict(g *judge.Gate) string {
	loss := "a loss of more than " + humanize.Percent(g.MaxRegression)
	row := decisiveRow(g)
	switch {
	case len(g.Violations) > 0:
		violations := humanize.Plural(len(g.Violations), "consistency violation")
		return fmt.Sprintf("REGRESSION: %s; the first: %s.", violations, g.Violations[0])
	case g.Status == judge.GateRegression && row == nil:
		return "REGRESSION: " + phrase.SlowStarts(g.SlowStarts) + "."
	case g.Status == judge.GateRegression:
		return "REGRESSION: " + formatRow(row)
	case g.Status == judge.GatePassed && g.TooFewStarts:
		return "PASSED: " + loss + " is ruled out. Ruling out rare slow starts takes more repetitions."
	case g.Status == judge.GatePassed:
		return "PASSED: " + loss + " is ruled out."
	case g.Status == judge.GateNotCompared && row != nil:
		return "NOT COMPARED: " + formatRow(row)
	case row != nil:
		return "INCONCLUSIVE: " + formatRow(row)
	}

	text := "INCONCLUSIVE: " + loss + " is neither confirmed nor ruled out. "
	if widest := widestRow(g, judge.GateInconclusive); widest != nil {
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
func decisiveRow(g *judge.Gate) *judge.GateRow {
	if len(g.Violations) > 0 || g.Status == judge.GatePassed {
		return nil
	}
	var regression, problem *judge.GateRow
	for i := range g.Rows { // the geometric mean comes last
		switch row := &g.Rows[i]; {
		case row.Status == judge.GateRegression:
			if regression == nil || row.Load != analysis.Geomean {
				regression = row
			}
		case row.Problem != nil:
			problem = row
		}
	}
	if g.Status == judge.GateRegression {
		return regression
	}
	return problem
}

// widestRow returns the load with the largest possible loss among those with a status, or nil.
func widestRow(g *judge.Gate, status judge.GateStatus) *judge.GateRow {
	var widest *judge.GateRow
	for i := range g.Rows {
		row := &g.Rows[i]
		matches := row.Status == status && row.MaxLoss != nil && row.Load != analysis.Geomean
		if matches && (widest == nil || *row.MaxLoss > *widest.MaxLoss) {
			widest = row
		}
	}
	return widest
}

func formatRow(row *judge.GateRow) string {
	if row.Problem != nil {
		return phrase.Join(": ", row.Load, formatProblem(row)) + "."
	}
	return phrase.Join(": ", row.Load, phrase.Comparison(&row.Comparison)) + "."
}

// formatProblem describes the problem of a row, and names the variant if the problem is its own.
func formatProblem(row *judge.GateRow) string {
	switch row.Problem.Kind {
	case analysis.ProblemFailed, analysis.ProblemFailedTrials, analysis.ProblemLimit: // they start with a verb
		return phrase.Join(" ", row.Name, phrase.Problem(&row.Comparison))
	case analysis.ProblemErrorRate, analysis.ProblemPercentileFailed, analysis.ProblemSlowStarts:
		return phrase.Join(": ", row.Name, phrase.Problem(&row.Comparison))
	default:
		return phrase.Problem(&row.Comparison)
	}
}

// formatMaxLoss formats the largest loss that a row has not ruled out. A bound is rounded up.
func formatMaxLoss(row *judge.GateRow) string {
	if row.MaxLoss == nil {
		return doc.Missing
	}
	return fmt.Sprintf("%.1f%%", math.Ceil(*row.MaxLoss*1000)/10)
}
