package analysis

import (
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// PooledP99 estimates the p99 over some trials, and reports whether they were too short for it.
func PooledP99(latencies []results.Latency, timeSeries [][]results.Point) (p99 stats.Estimate, tooShort bool) {
	s := &Samples{
		VariantSummary: VariantSummary{Variant: results.Variant{Config: map[string]string{"rate": "1"}}},
		latencies:      map[string][]trialLatency{},
		timeSeries:     timeSeries,
	}
	for _, l := range latencies {
		trial := trialLatency{Latency: l, failed: l.Failed}
		s.latencies[results.AllOperations] = append(s.latencies[results.AllOperations], trial)
	}
	return s.Estimate(results.MetricP99), s.tooShort(results.MetricP99)
}
