package export_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

// The JSON has the same metrics and wording as the other formats, and every lost write.
func TestJSON(t *testing.T) {
	r := reporttest.SettingsReport()
	r.Run.Trials[0].Violations = []string{"key 1 is missing"}
	for _, trial := range r.Run.TrialsOf("v04", results.TrialMeasured) {
		trial.Downgrade(results.OutcomeFailed, "too large")
	}
	all.Analyze(r)
	encoded := reporttest.RenderJSON(t, r)
	assert.Equal(t, 5, strings.Count(encoded, `"ratio":`), "two rows, the defeat of each, and the pair")

	var got struct {
		answer.Summary
		Results []struct {
			answer.Result
			Conclusion string
		}
		Violations, Failures []string
	}
	require.NoError(t, json.Unmarshal([]byte(encoded), &got))
	require.Len(t, got.Results, 1)
	assert.Equal(t, r.Answer.Results[0], got.Results[0].Result)
	assert.Equal(t, r.Conclusions()[0].Text, got.Results[0].Conclusion)
	assert.Equal(t, r.Summary.Variants[1].Metrics, got.Variants[1].Metrics)
	assert.Equal(t, []string{"v01, repetition 1: key 1 is missing"}, got.Violations)
	assert.Equal(t, []string{"codec=proto failed: too large"}, got.Failures)
}

// Analyzing the same run again yields the same numbers, to the last digit.
func TestJSONIsReproducible(t *testing.T) {
	r := reporttest.TopologyReport()
	first := reporttest.RenderJSON(t, r)
	for range 5 {
		all.Analyze(r)
		require.Equal(t, first, reporttest.RenderJSON(t, r))
	}
}

func TestInconclusiveResultHasNoBestInJSON(t *testing.T) {
	for want, variant := range map[string][]float64{"": runtest.MayGain, "v01": runtest.Quiet} {
		r := reporttest.NewReport(runtest.Comparison(runtest.Throughputs{"codec=a": runtest.Quiet, "codec=b": variant}))
		var decoded struct{ Results []answer.Result }
		require.NoError(t, json.Unmarshal([]byte(reporttest.RenderJSON(t, r)), &decoded))
		require.Len(t, decoded.Results, 1)
		assert.Equal(t, want, decoded.Results[0].Best)
	}
}
