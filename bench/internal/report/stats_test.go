package report

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/judge"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
)

// The file testdata/stats.txt of each study has the large numbers of its other outcomes.
func TestNoLargeNumberForAWithheldGain(t *testing.T) {
	r := newReport(runtest.Comparison(runtest.Throughputs{
		"codec=a": runtest.Quiet, "codec=b": runtest.Scaled(2, runtest.Quiet),
	}))
	result := &r.Answer.Results[0]
	require.Len(t, ChangeStats(r, result), 1)

	result.Kind = judge.Inconclusive
	result.Rows = append(result.Rows, judge.Row{Comparison: &analysis.Comparison{Warning: &results.Warning{}}})
	assert.Empty(t, ChangeStats(r, result), "another variant may be the best")
}
