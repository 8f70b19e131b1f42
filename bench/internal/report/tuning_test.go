package report

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

func TestTuningNamesDoubtfulChanges(t *testing.T) {
	r := &Report{Run: &results.Run{Tuning: &results.Tuning{
		Verdict: results.TuningImproved,
		Ratio:   stats.Estimate{Center: 3},
		Changes: []results.SettingChange{
			{Name: "threads", To: "4"},
			{Name: "a", To: "1", Doubtful: true},
			{Name: "b", To: "1", Doubtful: true},
		},
	}}}
	assert.Regexp(t, `^Use threads=4 a=1 b=1: .* The search did not show that the gain needs a=1 or b=1\.$`,
		r.concludeTuning(&analysis.Result{Metric: results.MetricThroughput}))
}
