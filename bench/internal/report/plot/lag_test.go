package plot_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

// The page charts the lag once, in a section of its own only if it matters.
func TestLagIsCharted(t *testing.T) {
	for _, fallsBehind := range []bool{false, true} {
		r := &report.Report{Run: runtest.Planned(runtest.TwoLoads(runtest.Quiet, runtest.Quiet))}
		trial := &r.Run.Trials[0]
		trial.FollowerLags = []results.FollowerLag{{Node: 3, OffsetsS: []float64{0, 1, 2, 3}, LagsS: []float64{0, 1, 2, 1}}}
		if fallsBehind {
			trial.Downgrade(results.OutcomeFailed, "node 3 was behind")
			trial.Limit = &results.Limit{Kind: results.LimitFollowerFallsBehind}
		}
		all.Analyze(r)
		page := reporttest.RenderHTML(t, r)
		assert.Equal(t, 1, strings.Count(page, "<h3>Follower lag over time"))
		assert.Equal(t, fallsBehind, strings.Contains(page, `id="lag"`))
		assert.Equal(t, fallsBehind, strings.Contains(reporttest.RenderText(t, r), "behind"))
	}
}
