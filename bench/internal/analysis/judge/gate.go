package judge

import (
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
)

// AnswerOfGate returns the answer of a run whose gate has been evaluated at the given confidence level. Its
// results have the gate's own comparisons. They give no advice, which could contradict the gate's limit.
func AnswerOfGate(a *analysis.Analyzer, gate *answer.Gate, level float64) answer.Answer {
	ans := answer.Answer{Gate: gate}
	for i := range a.Run.Design.Groups {
		g := &a.Run.Design.Groups[i]
		j := newJudge(a, g)
		if !g.Compares() {
			ans.Results = append(ans.Results, j.decide())
			continue
		}
		r := j.newResult()
		r.Metric = g.Goal.Metric
		setComparisons(&r, a.Samples(g.Baseline), comparisonsOf(gate, g), level)
		j.markFailures(&r)
		if len(j.working) > 0 {
			r.Kind = answer.Gated
		}
		ans.Results = append(ans.Results, r)
	}
	return ans
}

// comparisonsOf returns a comparison for each variant of a group, with the rows of its operation types.
func comparisonsOf(g *answer.Gate, group *results.Group) []answer.Comparison {
	var all []answer.Comparison
	for _, row := range g.Rows {
		switch last := len(all) - 1; {
		case row.Baseline != group.Baseline:
		case last >= 0 && all[last].Variant == row.Variant:
			all[last].ByOperation = append(all[last].ByOperation, row.Comparison)
		default:
			all = append(all, row.Comparison)
		}
	}
	return all
}
