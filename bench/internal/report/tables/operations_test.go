package tables_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/runtest"
)

func TestReportComparesEachSizeClass(t *testing.T) {
	var text strings.Builder
	r := &report.Report{Run: runtest.Planned(runtest.WithSizes(results.MetricP99))}
	for _, trial := range r.Run.Trials {
		large := trial.Response["large"]
		large.Count = 200 // enough for a p99
		trial.Response["large"] = large
	}
	all.Analyze(r)
	require.NoError(t, page.Digest(r).WriteText(&text))
	assert.Contains(t, text.String(), "p99 vs baseline")
	assert.Regexp(t, `lanes=b\n +small .* 2 ms.* (2\.0x|\+100%).*\n +large .* 100 ms.* equivalent`, text.String())
}

func TestWithheldValueHasNoChange(t *testing.T) {
	r := &report.Report{Run: runtest.Planned(runtest.WithSizes(results.MetricP99))}
	all.Analyze(r)
	rows := tables.Operations(r, 2).Rows
	assert.Regexp(t, `^large .* – 0 ns +$`, strings.Join(rows[len(rows)-1], " "), "the maximum is the last value")
}

// The main table has no room for the interval of the median, but the details of each type have.
func TestMedianOfAnOperationTypeHasItsInterval(t *testing.T) {
	e := stats.Estimate{Center: 2e6, Lo: 1e6, Hi: 3e6, Confidence: stats.Confidence, N: 6}
	v := &answer.VariantSummary{Metrics: map[string]stats.Estimate{results.MetricP50: e, "put-" + results.MetricP50: e}}
	assert.Empty(t, tables.MetricCell(v, results.MetricP50).Range)
	assert.Equal(t, "1–3 ms", tables.MetricCell(v, "put-"+results.MetricP50).Range)
}
