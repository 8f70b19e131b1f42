package analysis

import (
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// PooledP99 estimates the p99 over some trials, and reports whether they were too short for it.
func PooledP99(trials []*results.Histogram, timeSeries [][]results.Point) (p99 stats.Estimate, tooShort bool) {
	s := &Samples{timeSeries: timeSeries}
	s.Variant.Config = map[string]string{"rate": "1"}
	s.histograms = map[string][]*results.Histogram{results.AllOperations: trials}
	return s.Estimate(results.MetricP99), s.tooShort(results.MetricP99)
}
