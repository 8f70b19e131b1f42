package findings_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report/findings"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

// The file testdata/stats.txt of each study has the large numbers of its other outcomes.
func TestNoLargeNumberForAWithheldGain(t *testing.T) {
	r := reporttest.NewReport(runtest.Comparison(runtest.Throughputs{
		"codec=a": runtest.Quiet, "codec=b": runtest.Scaled(2, runtest.Quiet),
	}))
	result := &r.Answer.Results[0]
	require.Len(t, findings.ChangeStats(r, result), 1)

	result.Kind = answer.Inconclusive
	result.Rows = append(result.Rows, answer.Row{Comparison: &answer.Comparison{Warning: &warning.Warning{}}})
	assert.Empty(t, findings.ChangeStats(r, result), "another variant may be the best")
}
