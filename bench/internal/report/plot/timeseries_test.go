package plot_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/eventscript"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

// unequalPair returns a comparison of downtimes. Its second variant has twice the window, a fifth of the throughput,
// and a higher latency and lag.
func unequalPair() *results.Run {
	b := runtest.NewBuilder(3, results.ExperimentInfo{
		Axes: []string{"raft-loop"}, Metric: results.MetricDowntime, Repetitions: 4, DurationS: 2,
	})
	b.AddMeasured(500, 4e5, "raft-loop=async")
	b.AddMeasured(100, 4e7, "raft-loop=serial")
	b.AddTrials()
	for i, v := range b.Run.Variants {
		v.Config["events"] = "kill leader at 500ms"
		scale := float64(i + 1)
		runtest.EditTrials(b.Run, v.ID, func(t *results.Trial) {
			t.WindowS *= scale
			t.AdaptedWindowS = t.WindowS
			t.DowntimeNs = 100e6
			t.Events = []results.Event{{OffsetS: 0.5, Description: "node 1 was killed", Action: eventscript.ActionKill}}
			t.FollowerLags = []results.FollowerLag{
				{Node: 3, OffsetsS: []float64{0, 1, 2 * scale}, LagsS: []float64{0, scale, 0}},
			}
		})
	}
	return b.Run
}

// assertSameAxes checks that two charts have the same axes, and that these cover the values of both.
func assertSameAxes(t *testing.T, charts []*chart.Chart) {
	t.Helper()
	require.Len(t, charts, 2)
	ends := func(c *chart.Chart) []float64 { return []float64{c.X.At(0), c.X.At(1), c.Y.At(0), c.Y.At(1)} }
	assert.Equal(t, ends(charts[0]), ends(charts[1]), charts[0].Title)
	for _, c := range charts {
		assert.InDelta(t, 4, c.X.At(1), 1e-9, c.Title)
		assert.GreaterOrEqual(t, c.Y.At(1), chart.Highest(c.Series...), c.Title)
	}
}

func TestTimelinesShareTheirAxes(t *testing.T) {
	run := unequalPair()
	runtest.EditTrials(run, "v02", func(t *results.Trial) { t.Series[4].Operations *= 4 }) // the backlog
	charts := plot.TimelineCharts(reporttest.NewReport(run))
	assertSameAxes(t, charts)
	assert.NotContains(t, charts[1].Caption, "off the scale", "the shared axis has room for the backlog")
}

func TestLagChartsShareTheirAxes(t *testing.T) {
	run := runtest.EditTrials(unequalPair(), "", func(t *results.Trial) {
		t.Downgrade(results.OutcomeFailed, "node 3 was behind")
		t.Limit = &results.Limit{Kind: results.LimitFollowerFallsBehind}
	})
	assertSameAxes(t, reporttest.ChartsOf(plot.LagSection(reporttest.NewReport(run)).Blocks))
}

func TestTimeSeriesShareTheirAxesWithinAComparison(t *testing.T) {
	byVariant := plot.TimeSeries(reporttest.NewReport(unequalPair()))
	require.Len(t, byVariant["v01"], 3, "throughput, latency and lag")
	for i := range byVariant["v01"] {
		assertSameAxes(t, reporttest.ChartsOf([]doc.Block{doc.Charts{byVariant["v01"][i], byVariant["v02"][i]}}))
	}
}
