package gate

import (
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// EvaluateThroughputs evaluates a gate with one load from its throughputs alone. That is much
// faster than building a whole run.
func EvaluateThroughputs(info results.ExperimentInfo, values, baseline []float64) *answer.Gate {
	g := &answer.Gate{MaxRegression: info.MaxRegression}
	row := answer.GateRow{Comparison: answer.Comparison{Metric: results.MetricThroughput}}
	newEvaluator(&results.Run{Experiment: info}).applyLimit(&row, values, baseline)
	checkSlowStarts(g, &row, stats.CountOutliers(values, baseline))
	g.Status = row.Status
	return g
}
