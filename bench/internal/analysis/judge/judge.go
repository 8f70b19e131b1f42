package judge

import (
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/analysis/answer"
)

// Decide returns the answer to the design of a run.
func Decide(a *analysis.Analyzer) answer.Answer {
	var answer answer.Answer
	for i := range a.Run.Design.Groups {
		answer.Results = append(answer.Results, newJudge(a, &a.Run.Design.Groups[i]).decide())
	}
	answer.Combined = Combine(a.Run, answer.Results)
	return answer
}
