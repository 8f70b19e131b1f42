package tune

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

func TestTuningNamesDoubtfulChanges(t *testing.T) {
	r := &report.Report{Run: &results.Run{Tuning: &results.Tuning{
		Verdict: results.TuningImproved,
		Ratio:   stats.Estimate{Center: 3},
		Changes: []results.SettingChange{
			{Name: "threads", To: "4"},
			{Name: "a", To: "1", Doubtful: true},
			{Name: "b", To: "1", Doubtful: true},
		},
	}}}
	assert.Regexp(t, `^Use threads=4 a=1 b=1: .* The search did not show that the gain needs a=1 or b=1\.$`,
		conclude(r, &analysis.Result{Metric: results.MetricThroughput}))
}

// A configuration that was much faster, but shares a change with one that lost a write, is outside
// the bound.
func TestTuningBoundLeavesOutExcludedConfigurations(t *testing.T) {
	r := &report.Report{Run: &results.Run{Tuning: &results.Tuning{
		Verdict:            results.TuningNothingBetter,
		BestPlausibleRatio: 1.035,
		Excluded:           []results.TuningCluster{{Changes: "a=1 b=1", Problem: "lost a write"}},
	}}}
	assert.Contains(t, conclude(r, &analysis.Result{Metric: results.MetricThroughput}),
		"a gain above 4% is unlikely among the configurations that the search measured and did not exclude.")
}
