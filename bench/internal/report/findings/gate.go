package findings

import (
	"fmt"
	"math"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/internal/humanize"
)

// minSuggestedRepetitions is the number of repetitions with which a regression gate can rule out
// rare slow starts.
const minSuggestedRepetitions = 32

// OfGate words the run of a regression gate.
func OfGate(r *report.Report) report.Findings {
	g := r.Answer.Gate
	if g == nil {
		return OfComparison(r)
	}
	t := gateTable(r, g)
	f := report.Findings{ // the table shows the problem of each row, so there are no Failures
		Stats:      gateStats(r, g),
		Verdict:    GateVerdict(g),
		Incomplete: describeIncomplete(r.Run),
		Tables:     []doc.Table{t},
		Sections:   []doc.Section{{ID: "loads", Title: "Change by load", Detail: doc.Full, Blocks: []doc.Block{t}}},
	}
	for i := range r.Answer.Results {
		result := &r.Answer.Results[i]
		f.Results = append(f.Results, qualify(r, result, concludeGated(r, result)))
	}
	if repetitions := suggestRepetitions(r); repetitions > 0 {
		f.Repetitions = max(repetitions, minSuggestedRepetitions)
	}
	return f
}

// concludeGated states the comparisons under one load.
func concludeGated(r *report.Report, result *answer.Result) string {
	if result.Kind != answer.Gated {
		return Conclude(r, result)
	}
	return phrase.Comparisons(result.Comparisons()) + "."
}

// gateStats shows the status of a gate, and the number that decided it if there is one.
func gateStats(r *report.Report, g *answer.Gate) doc.Stats {
	status := doc.Stat{
		Name:   "Regression gate",
		Value:  phrase.Capitalize(string(g.Status)),
		Detail: "allows a loss of " + humanize.Percent(g.MaxRegression),
	}
	var evidence doc.Stat
	switch g.Status {
	case answer.GatePassed:
		status.Tone = doc.Better
		if row := widestRow(g, answer.GatePassed); row != nil {
			name := "Largest possible loss in " + results.MetricByKey(row.Metric).Quantity
			evidence = doc.Stat{Name: name, Value: formatMaxLoss(row), Subject: row.Load}
		}
	case answer.GateRegression:
		status.Tone = doc.Bad
		if row := decisiveRow(g); row != nil {
			evidence = changeStat(r, &row.Comparison)
		}
	case answer.GateInconclusive, answer.GateNotCompared:
	}
	return doc.Stats{status, evidence}
}

// GateVerdict states the outcome of a regression gate. The text begins with PASSED, REGRESSION,
// INCONCLUSIVE or NOT COMPARED.
func GateVerdict(g *answer.Gate) string {
	loss := "a loss of more than " + humanize.Percent(g.MaxRegression)
	row := decisiveRow(g)
	switch {
	case len(g.Violations) > 0:
		violations := humanize.Plural(len(g.Violations), "consistency violation")
		return fmt.Sprintf("REGRESSION: %s; the first: %s.", violations, g.Violations[0])
	case g.Status == answer.GateRegression && row == nil:
		return "REGRESSION: " + phrase.SlowStarts(g.SlowStarts) + "."
	case g.Status == answer.GateRegression:
		return "REGRESSION: " + formatGateRow(row)
	case g.Status == answer.GatePassed && g.TooFewStarts:
		return "PASSED: " + loss + " is ruled out. Ruling out rare slow starts takes more repetitions."
	case g.Status == answer.GatePassed:
		return "PASSED: " + loss + " is ruled out."
	case g.Status == answer.GateNotCompared && row != nil:
		return "NOT COMPARED: " + formatGateRow(row)
	case row != nil:
		return "INCONCLUSIVE: " + formatGateRow(row)
	}

	text := "INCONCLUSIVE: " + loss + " is neither confirmed nor ruled out. "
	if widest := widestRow(g, answer.GateInconclusive); widest != nil {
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

// decisiveRow returns the row that GateVerdict cites as the reason for a gate's status, or nil.
// It cites the geometric mean only if no single load is a regression.
func decisiveRow(g *answer.Gate) *answer.GateRow {
	if len(g.Violations) > 0 || g.Status == answer.GatePassed {
		return nil
	}
	var regression, problem *answer.GateRow
	for i := range g.Rows { // the geometric mean comes last
		switch row := &g.Rows[i]; {
		case row.Status == answer.GateRegression:
			if regression == nil || row.Load != answer.Geomean {
				regression = row
			}
		case row.Problem != nil:
			problem = row
		}
	}
	if g.Status == answer.GateRegression {
		return regression
	}
	return problem
}

// widestRow returns the load with the largest possible loss among those with a status, or nil.
func widestRow(g *answer.Gate, status answer.GateStatus) *answer.GateRow {
	var widest *answer.GateRow
	for i := range g.Rows {
		row := &g.Rows[i]
		matches := row.Status == status && row.MaxLoss != nil && row.Load != answer.Geomean
		if matches && (widest == nil || *row.MaxLoss > *widest.MaxLoss) {
			widest = row
		}
	}
	return widest
}

func formatGateRow(row *answer.GateRow) string {
	if row.Problem != nil {
		return phrase.Join(": ", row.Load, formatGateProblem(row)) + "."
	}
	return phrase.Join(": ", row.Load, phrase.Comparison(&row.Comparison)) + "."
}

// formatGateProblem describes the problem of a row, and names the variant if the problem is its own.
func formatGateProblem(row *answer.GateRow) string {
	switch row.Problem.Kind {
	case answer.ProblemFailed, answer.ProblemFailedTrials, answer.ProblemLimit, answer.ProblemOverloaded,
		answer.ProblemNotDurable:
		return phrase.Join(" ", row.Name, phrase.Problem(&row.Comparison)) // they start with a verb
	case answer.ProblemErrorRate, answer.ProblemPercentileFailed, answer.ProblemSlowStarts:
		return phrase.Join(": ", row.Name, phrase.Problem(&row.Comparison))
	default:
		return phrase.Problem(&row.Comparison)
	}
}

// formatMaxLoss formats the largest loss that a row has not ruled out. A bound is rounded up.
func formatMaxLoss(row *answer.GateRow) string {
	if row.MaxLoss == nil {
		return doc.Missing
	}
	return fmt.Sprintf("%.1f%%", math.Ceil(*row.MaxLoss*1000)/10)
}
