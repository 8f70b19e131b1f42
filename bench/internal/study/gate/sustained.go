package gate

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// toSustain returns the IDs of the baseline and the variant that a gate's sustained check runs: those of
// the load that fails the gate, or else of the one that writes the most. It returns nil if the gate has
// failed for a reason that sustained load cannot change, such as errors.
func toSustain(run *results.Run) []string {
	g := evaluateForSchedule(run)
	if g == nil || len(g.Violations) > 0 {
		return nil
	}
	rows := slices.DeleteFunc(slices.Clone(g.Rows), func(row analysis.Comparison) bool {
		return row.Variant == "" || row.Ratio.N == 0 || run.Variant(row.Variant).HasEvents()
	})
	if g.Status == analysis.GateRegression {
		decisive := decisiveRow(g)
		if decisive == nil || decisive.Problem != nil {
			return nil
		}
		if decisive.Load != analysis.Geomean {
			rows = slices.DeleteFunc(rows, func(row analysis.Comparison) bool { return row.Variant != decisive.Variant })
		}
	}
	if len(rows) == 0 {
		return nil
	}

	summary := analysis.New(run).NewSummary(nil)
	row := slices.MaxFunc(rows, func(a, b analysis.Comparison) int {
		return cmp.Compare(summary.Variant(a.Baseline).WriteLoad(), summary.Variant(b.Baseline).WriteLoad())
	})
	return []string{row.Baseline, row.Variant}
}

// withinLimit is the claim behind a row that passes.
func (e *evaluator) withinLimit() analysis.Claim { return analysis.Claim{Speedup: 1 / (1 + e.limit)} }

// doubt returns a warning if a slowdown could explain the status of a row, and the sustained check does
// not settle that. A check that contradicts the row is left to applySustained.
func (e *evaluator) doubt(row *analysis.Comparison) *results.Warning {
	a := e.analyzer
	if a.IgnoresSlowdowns || row.Gate == analysis.GateInconclusive {
		return nil
	}
	claim := e.withinLimit()
	if row.Gate == analysis.GateRegression {
		claim = analysis.ClaimWorse
	}
	check := a.CheckSustained(row, claim)
	if check.Outcome == analysis.Contradicted {
		return nil
	}
	return analysis.Doubt(a.Run, row, claim, check)
}

// applySustained evaluates the sustained check for each row of its variant, and sets g.Sustained to the
// first that is contradicted, or else to the first of all. After a contradiction, the gate no longer
// passes, and is a regression only if the sustained trials or another load show one.
func (e *evaluator) applySustained(g *Result) {
	ids := e.analyzer.Run.Sustained
	withinLimit := e.withinLimit()
	if len(ids) < 2 {
		return
	}
	failsElsewhere := len(g.Violations) > 0 || slices.ContainsFunc(g.Rows, func(row analysis.Comparison) bool {
		return row.Gate == analysis.GateRegression && row.Variant != ids[1] && row.Load != analysis.Geomean
	})
	for i := range g.Rows {
		row := &g.Rows[i]
		if row.Variant != ids[1] || row.Warning != nil {
			continue
		}
		claim := withinLimit
		if g.Status == analysis.GateRegression {
			if row.Speedup() >= 1 { // the gate has failed because of another row
				continue
			}
			claim = analysis.ClaimWorse
		}
		check := e.analyzer.CheckSustained(row, claim)
		g.Sustained = cmp.Or(g.Sustained, check)
		if check.Outcome != analysis.Contradicted {
			continue
		}

		g.Sustained = check
		row.Problem = &analysis.Problem{Kind: analysis.ProblemContradicted}
		row.Gate = analysis.GateInconclusive
		row.Verdict = stats.Inconclusive
		row.Ratio = stats.Estimate{}
		row.MaxLoss = nil
		sustained := analysis.Comparison{Metric: row.Metric, Ratio: check.Ratio}
		isLoss := analysis.ClaimWorse.SupportedBy(row.Metric, check.Ratio) && sustained.Speedup() < withinLimit.Speedup
		// A storage limit proves no regression, because a build may reach it first by being faster.
		if claim == withinLimit && (check.Problem != "" || isLoss) && check.OutOfStorageS == 0 {
			row.Gate = analysis.GateRegression
			row.Verdict = stats.Worse
		}
		if !failsElsewhere {
			g.Status = row.Gate
			g.IsOverruled = true
		}
		return
	}
	if g.Incomplete && g.Status == analysis.GatePassed {
		g.Status = analysis.GateInconclusive
		g.IsOverruled = true
	}
}
