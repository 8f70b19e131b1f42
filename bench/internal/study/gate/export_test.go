package gate

import (
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// EvaluateThroughputs evaluates a gate with one load from its throughputs alone. That is much
// faster than building a whole run.
func EvaluateThroughputs(info results.ExperimentInfo, values, baseline []float64) *Result {
	g := &Result{MaxRegression: info.MaxRegression}
	row := analysis.Comparison{Metric: results.MetricThroughput}
	newEvaluator(analysis.New(&results.Run{Experiment: info})).applyLimit(&row, values, baseline)
	g.checkSlowStarts(&row, stats.CountOutliers(values, baseline))
	g.Status = row.Gate
	return g
}
