package analysis_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/runtest"
	"raftlab/bench/internal/study/studytest"
)

// The slowest size class decides, unless one of the variants doesn't have it.
func TestPrimaryMetricOfSizeClasses(t *testing.T) {
	run := runtest.WithSizes("p99-latency-ns")
	assert.Equal(t, "large-p99-latency-ns", studytest.FirstResult(t, run).Metric)

	run.Variants[1].Config["large-value-ratio"] = "0"
	result := studytest.FirstResult(t, run)
	assert.Equal(t, "small-p99-latency-ns", result.Metric)
	require.Len(t, result.Comparisons, 1)
	assert.InEpsilon(t, 2, result.Comparisons[0].Ratio.Center, 0.01)
}

func TestReportComparesEachSizeClass(t *testing.T) {
	run := runtest.WithSizes("p99-latency-ns")
	var text strings.Builder
	require.NoError(t, report.Digest(&report.Report{Run: run, Summary: analysis.Summarize(run)}).WriteText(&text))
	assert.Contains(t, text.String(), "p99 vs baseline")
	assert.Regexp(t, `lanes=b\n +small .* 2 ms.* (2\.0x|\+100%) +\[.*\n +large .* 100 ms.* equivalent`, text.String())
}

func TestConclusionLeadsWithTheSignificantSizeClass(t *testing.T) {
	run := runtest.WithSizes("p99-latency-ns")
	for i, trial := range runtest.TrialsOf(run, "v02") {
		trial.Response["large"] = results.Latency{Count: 10, P99Ns: int64(1e5 * runtest.Noisy[i])}
	}
	assert.Regexp(t, `^lanes=b raises small p99 latency .*\. Inconclusive for large p99 latency: `,
		studytest.FirstResult(t, run).Conclusion)
}
