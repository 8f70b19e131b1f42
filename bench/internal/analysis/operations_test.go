package analysis_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
)

// The small requests decide, unless the run asks for the large ones or has no others.
func TestPrimaryMetricOfSizeClasses(t *testing.T) {
	for _, tt := range []struct{ metric, ratio, want string }{
		{metric: results.MetricAuto, ratio: "0.01", want: "small-p99-latency-ns"},
		{metric: results.MetricP99, ratio: "0.01", want: "small-p99-latency-ns"},
		{metric: "large-p99-latency-ns", ratio: "0.01", want: "large-p99-latency-ns"},
		{metric: results.MetricAuto, ratio: "1", want: "large-p99-latency-ns"},
	} {
		run := runtest.WithSizes(tt.metric)
		for _, v := range run.Variants {
			v.Config["rate"] = "500"
			v.Config["large-value-ratio"] = tt.ratio
		}
		runtest.EditTrials(run, "", func(t *results.Trial) { t.Response["large"] = t.Response["small"] }) // enough samples
		assert.Equal(t, tt.want, runtest.FirstResult(run).Metric, "%+v", tt)
	}

	run := runtest.WithSizes(results.MetricP99)
	run.Variants[1].Config["large-value-ratio"] = "0"
	result := runtest.FirstResult(run)
	assert.Equal(t, "small-p99-latency-ns", result.Metric)
	require.Len(t, result.Comparisons(), 1)
	assert.InEpsilon(t, 2, result.Comparisons()[0].Ratio.Center, 0.01)
}

// A size class can differ significantly although the primary metric does not.
func TestOperationDifferences(t *testing.T) {
	result := runtest.FirstResult(runtest.WithSizes(results.MetricThroughput))
	assert.Equal(t, stats.Equivalent, result.Comparisons()[0].Verdict)
	differences := result.HiddenDifferences()
	require.Len(t, differences, 1)
	assert.Equal(t, "small-mean-latency-ns", differences[0].Metric)
	assert.InEpsilon(t, 2, differences[0].Ratio.Center, 0.01)
}

func TestOperationTypeWithoutValuesIsNotCompared(t *testing.T) {
	run := runtest.WithSizes(results.MetricThroughput)
	runtest.EditTrials(run, variantID, func(t *results.Trial) { delete(t.Response, "large") })
	byOperation := compare(run, results.MetricThroughput).ByOperation
	require.Len(t, byOperation, 1)
	assert.Equal(t, "small-mean-latency-ns", byOperation[0].Metric)
}

// If a load has only puts, their p99 just repeats that of all operations.
func TestMetricOfTheOnlyOperationType(t *testing.T) {
	const putP99 = "put-p99-latency-ns"
	run := pair(1, inTrials(bothIDs, func(t *results.Trial) {
		t.Response["put"] = results.Latency{Count: t.Operations, P99Ns: 1e6}
	}))
	assert.NotContains(t, runtest.Summarize(run).Variants[0].Metrics, putP99)
	assert.Contains(t, runtest.Summarize(runtest.WithMetric(putP99, run)).Variants[0].Metrics, putP99)
}
