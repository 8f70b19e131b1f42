package report_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/runtest"
	"raftlab/bench/internal/study/all"
)

func TestReportComparesEachSizeClass(t *testing.T) {
	var text strings.Builder
	r := &report.Report{Run: runtest.WithSizes(results.MetricP99)}
	all.Analyze(r)
	require.NoError(t, report.Digest(r).WriteText(&text))
	assert.Contains(t, text.String(), "p99 vs baseline")
	assert.Regexp(t, `lanes=b\n +small .* 2 ms.* (2\.0x|\+100%) +\[.*\n +large .* 100 ms.* equivalent`, text.String())
}
