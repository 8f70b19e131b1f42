package analysis

import (
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// PooledP99 estimates the p99 over some trials, and reports whether they were too short for it.
func PooledP99(trials []*results.Histogram, timeSeries [][]results.Point) (p99 stats.Estimate, tooShort bool) {
	run := &results.Run{Variants: []results.Variant{{ID: "v01", Config: map[string]string{"rate": "1"}}}}
	for i, h := range trials {
		run.Trials = append(run.Trials, results.Trial{
			Variant:    "v01",
			Repetition: i + 1,
			Kind:       results.TrialMeasured,
			Outcome:    results.OutcomeOK,
			LoadResult: results.LoadResult{
				Operations: h.Count(),
				Response:   map[string]results.Latency{results.AllOperations: {P99Ns: int64(h.Quantile(0.99))}},
				Histograms: map[string]*results.Histogram{results.AllOperations: h},
			},
		})
	}
	s := New(run).Samples("v01")
	s.timeSeries = timeSeries
	return s.Estimate(results.MetricP99), s.TooShort(results.MetricP99)
}

// RatioOf compares one variant with another, without the rest of a summary.
func (a *Analyzer) RatioOf(metric, id, baselineID string) stats.Estimate {
	return a.Compare(metric, stats.Confidence, baselineID, id)[0].Ratio
}
