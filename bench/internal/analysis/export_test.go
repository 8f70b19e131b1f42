package analysis

import (
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// The tests are in package analysis_test, because they read conclusions as package report words
// them, and report imports this package. This file gives them access to a few internals.

// PooledP99 estimates the p99 over some trials, and reports whether they were too short for it.
func PooledP99(latencies []results.Latency, timeSeries [][]results.Point) (p99 stats.Estimate, tooShort bool) {
	s := &Samples{
		VariantSummary: VariantSummary{Variant: results.Variant{Config: map[string]string{"rate": "1"}}},
		latencies:      map[string][]trialLatency{},
		timeSeries:     timeSeries,
	}
	for _, l := range latencies {
		s.latencies[results.AllOperations] = append(s.latencies[results.AllOperations], trialLatency{Latency: l})
	}
	return s.Estimate(results.MetricP99), s.tooShort(results.MetricP99)
}
