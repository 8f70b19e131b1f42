package compare_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/studytest"
)

// A busy machine can't reverse a factor of three, but it lowers the peak throughput in the headline.
func TestHeadlineWithValuesKeepsWarningsAboutThem(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{
		"calls=batched": runtest.Scaled(3, runtest.Quiet), "calls=unary": runtest.Quiet,
	})
	run.Warnings.Add(results.Warning{Kind: results.WarnBusyMachine, Estimate: stats.Estimate{Center: 0.3}})
	assert.Empty(t, analysis.Summarize(run).Warnings)

	assert.Contains(t, studytest.Wording(t, run), "Peak throughput")
	summary := all.Summarize(run)
	assert.True(t, summary.Warnings.Has(results.WarnBusyMachine))
	assert.Empty(t, summary.Observations)
}
