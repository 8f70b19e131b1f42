package analysis_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
)

func TestFocusFollowsTheEventsUnlessAMetricIsGiven(t *testing.T) {
	const reconnect = "reconnect at 1s"
	for _, tt := range []struct {
		events, metric string
		want           results.Focus
	}{
		{events: reconnect, metric: results.MetricAuto, want: results.FocusCatchUpTime},
		{events: reconnect, metric: results.MetricPeakMemory, want: results.FocusCatchUpUsage},
		{events: reconnect, metric: results.MetricP99, want: results.FocusLoad},
		{events: "pause follower at 1s for 1s", metric: results.MetricAuto, want: results.FocusCatchUpTime},
		{events: "pause leader at 1s for 1s", metric: results.MetricAuto, want: results.FocusLoad},
		{events: "pause leader at 1s for 1s", metric: results.MetricCatchUp, want: results.FocusCatchUpTime},
	} {
		run := runtest.WithMetric(tt.metric, equalPair())
		for i := range run.Variants {
			run.Variants[i].Config = map[string]string{"events": tt.events, "nodes": "3"}
		}
		assert.Equal(t, tt.want, analysis.New(run).Focus(&run.Variants[0]), "%+v", tt)
	}
}
