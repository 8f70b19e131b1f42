package findings

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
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
	f := newFindings(r, conclude)
	f.Stats, f.Verdict = gateStats(r, g), GateVerdict(g)
	f.Failures = nil // the table shows the problem of each row
	for i := range f.Tables {
		judgeRows(&f.Tables[i], g)
	}
	if repetitions := suggestRepetitions(r); repetitions > 0 {
		f.Repetitions = max(repetitions, minSuggestedRepetitions)
	}
	return f
}

// gateSeverity orders the statuses of a gate's rows.
var gateSeverity = map[answer.GateStatus]int{answer.GateInconclusive: 1, answer.GateRegression: 2}

// judgeRows replaces the verdicts of a table with those of a gate, and adds any geometric mean. The detail of a
// problem is too long for a cell, so it gets a note, unless the conclusion has already given it.
func judgeRows(t *report.Table, g *answer.Gate) {
	t.VerdictHeading = "verdict"
	if mean := &g.Rows[len(g.Rows)-1]; mean.Load == answer.Geomean && mean.Metric == t.Metric {
		key := t.Rows[slices.IndexFunc(t.Rows, func(row report.Row) bool { return row.Change != nil })].Key
		t.Rows = append(t.Rows, report.Row{Group: "geometric mean", Key: key, Change: &mean.Comparison})
	}
	shown := map[string]bool{"": true}
	if row := decisiveRow(g); row != nil && row.Problem != nil {
		_, detail := phrase.DescribeProblem(&row.Comparison)
		shown[detail] = true
	}
	for i := range t.Rows {
		row := &t.Rows[i]
		row.Priority = doc.Essential
		own := xslices.Filter(g.Rows, func(tested answer.GateRow) bool { return tested.Variant == row.Variant })
		if len(own) == 0 {
			continue
		}
		worst := slices.MaxFunc(own, func(a, b answer.GateRow) int { // a mixed load has one for each operation type
			return cmp.Or(cmp.Compare(gateSeverity[a.Status], gateSeverity[b.Status]), cmp.Compare(maxLoss(&a), maxLoss(&b)))
		})
		row.MaxLoss, row.Verdict, row.Tone = formatMaxLoss(&worst), string(worst.Status), ""
		detail := ""
		switch {
		case worst.Problem != nil:
			row.Verdict, detail = phrase.DescribeProblem(&worst.Comparison)
		case row.Variant == "" && worst.Status == answer.GatePassed: // an average passes no build
			row.Verdict = ""
		case worst.Metric != t.Metric && worst.Status != answer.GatePassed:
			change := results.MetricByKey(worst.Metric).Name + " " + phrase.ChangeOrVerdict(&worst.Comparison)
			row.Verdict = phrase.Aside(row.Verdict, change)
		}
		if worst.Status == answer.GateRegression {
			row.MaxLoss, row.Tone = "", doc.Bad // the change gives the size of a confirmed loss
		}
		if !shown[detail] {
			shown[detail] = true
			t.Notes = append(t.Notes, formatGateRow(&worst))
		}
	}
}

// maxLoss returns the largest loss that a row has not ruled out, which has no limit if it is unknown.
func maxLoss(row *answer.GateRow) float64 {
	if row.MaxLoss == nil {
		return math.Inf(1)
	}
	return *row.MaxLoss
}

// gateStats shows the status of a gate, and the number that decided it if there is one.
func gateStats(r *report.Report, g *answer.Gate) doc.Stats {
	status := doc.Stat{
		Name:   "Regression gate",
		Value:  phrase.Capitalize(string(g.Status)),
		Detail: phrase.Join(" in ", "allows a loss of "+humanize.Percent(g.MaxRegression), g.Compared),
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

// GateVerdict states the outcome of a regression gate, and what it has left out. The text begins with PASSED,
// REGRESSION, INCONCLUSIVE or NOT COMPARED.
func GateVerdict(g *answer.Gate) string {
	switch {
	case g.Compared == "":
		return gateOutcome(g)
	case g.Status == answer.GatePassed: // its outcome says what was compared
		return gateOutcome(g) + " With cores=0, CPU time is not compared."
	}
	return gateOutcome(g) + " With cores=0, the gate compares only " + g.Compared + "."
}

func gateOutcome(g *answer.Gate) string {
	loss := "a loss of more than " + humanize.Percent(g.MaxRegression)
	ruledOut := "PASSED: " + phrase.Join(" in ", loss, g.Compared) + " is ruled out."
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
		return ruledOut + " Ruling out rare slow starts takes more repetitions."
	case g.Status == answer.GatePassed:
		return ruledOut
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
