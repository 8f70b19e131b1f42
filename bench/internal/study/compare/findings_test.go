package compare

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
)

// A result without conditions of its own gets a label if other results have conditions.
func TestDefaultConditions(t *testing.T) {
	r := &report.Report{Run: &results.Run{Experiment: results.ExperimentInfo{Axes: []string{"attempt-timeout"}}}}
	r.Answer.Results = []answer.Result{
		{Kind: answer.NoData, Metric: results.MetricThroughput},
		{
			Kind: answer.NoData, Metric: results.MetricThroughput, Measured: 1,
			Conditions: map[string]string{"attempt-timeout": "200ms"},
		},
	}
	r.Findings = Study{}.Findings(r)
	conclusions := r.Conclusions()
	require.Len(t, conclusions, 2)
	assert.Equal(t, []string{"default settings"}, conclusions[0].Conditions)
	assert.Equal(t, []string{"attempt-timeout=200ms"}, conclusions[1].Conditions)
}
