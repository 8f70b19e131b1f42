package gate

import (
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/judge"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// EvaluateThroughputs evaluates a gate with one load from its throughputs alone. That is much
// faster than building a whole run.
func EvaluateThroughputs(info results.ExperimentInfo, values, baseline []float64) *judge.Gate {
	g := &judge.Gate{MaxRegression: info.MaxRegression}
	row := judge.GateRow{Comparison: analysis.Comparison{Metric: results.MetricThroughput}}
	newEvaluator(&results.Run{Experiment: info}).applyLimit(&row, values, baseline)
	checkSlowStarts(g, &row, stats.CountOutliers(values, baseline))
	g.Status = row.Status
	return g
}
