package analysis_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
)

// The slowest size class decides, unless one of the variants doesn't have it.
func TestPrimaryMetricOfSizeClasses(t *testing.T) {
	run := runtest.WithSizes("p99-latency-ns")
	assert.Equal(t, "large-p99-latency-ns", firstResult(run).Metric)

	run.Variants[1].Config["large-value-ratio"] = "0"
	result := firstResult(run)
	assert.Equal(t, "small-p99-latency-ns", result.Metric)
	require.Len(t, result.Comparisons, 1)
	assert.InEpsilon(t, 2, result.Comparisons[0].Ratio.Center, 0.01)
}

// A size class can differ significantly although the primary metric does not.
func TestOperationDifferences(t *testing.T) {
	result := firstResult(runtest.WithSizes(results.MetricP99))
	assert.Equal(t, stats.Equivalent, result.Comparisons[0].Verdict)
	differences := result.OperationDifferences()
	require.Len(t, differences, 1)
	assert.Equal(t, "small-p99-latency-ns", differences[0].Metric)
	assert.InEpsilon(t, 2, differences[0].Ratio.Center, 0.01)
}
