package analysis_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
)

// runWithSizes compares two variants of equal throughput under a mix of value sizes. The small
// requests of the second take twice as long.
func runWithSizes(metric string) *results.Run {
	run := comparisonOf(throughputs{"lanes=a": quiet, "lanes=b": quiet})
	run.Experiment.Metric = metric
	for i := range run.Variants {
		v := &run.Variants[i]
		v.Config = map[string]string{"op": "put", "large-value-size": "4MiB", "large-value-ratio": "0.01"}
		for _, t := range trialsOf(run, v.ID) {
			small := int64(1+i)*1e6 + int64(t.Repetition)
			t.Response["small"] = results.Latency{Count: 990, MeanNs: float64(small), P99Ns: small}
			t.Response["large"] = results.Latency{Count: 10, MeanNs: 1e8, P99Ns: 1e8}
		}
	}
	return run
}

func TestGateChecksEachSizeClass(t *testing.T) {
	result := gate(runWithSizes(results.MetricThroughput), 0.05)
	statuses := map[string]analysis.GateStatus{}
	for _, row := range result.Rows {
		statuses[row.Metric] = row.Gate
	}
	assert.Equal(t, map[string]analysis.GateStatus{
		results.MetricThroughput: analysis.GatePassed,
		"small-mean-latency-ns":  analysis.GateRegression,
		"large-mean-latency-ns":  analysis.GatePassed,
	}, statuses)
}

// The slowest size class decides, unless one of the variants doesn't have it.
func TestPrimaryMetricOfSizeClasses(t *testing.T) {
	run := runWithSizes("p99-latency-ns")
	assert.Equal(t, "large-p99-latency-ns", firstResult(t, run).Metric)

	run.Variants[1].Config["large-value-ratio"] = "0"
	result := firstResult(t, run)
	assert.Equal(t, "small-p99-latency-ns", result.Metric)
	require.Len(t, result.Comparisons, 1)
	assert.InEpsilon(t, 2, result.Comparisons[0].Ratio.Center, 0.01)
}

func TestReportComparesEachSizeClass(t *testing.T) {
	run := runWithSizes("p99-latency-ns")
	var text strings.Builder
	require.NoError(t, report.WriteText(&text, &report.Report{Run: run, Summary: analysis.Summarize(run)}))
	assert.Contains(t, text.String(), "p99 vs baseline")
	assert.Regexp(t, `lanes=b\n +small .* 2 ms.* (2\.0x|\+100%) +\[.*\n +large .* 100 ms.* equivalent`, text.String())
}

func TestConclusionLeadsWithTheSignificantSizeClass(t *testing.T) {
	run := runWithSizes("p99-latency-ns")
	for i, trial := range trialsOf(run, "v02") {
		trial.Response["large"] = results.Latency{Count: 10, P99Ns: int64(1e5 * noisy[i])}
	}
	assert.Regexp(t, `^lanes=b raises small p99 latency .*\. Inconclusive for large p99 latency: `,
		firstResult(t, run).Conclusion)
}
