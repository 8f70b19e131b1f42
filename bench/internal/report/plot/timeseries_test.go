package plot_test

import (
	"fmt"
	"math"
	"strings"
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

// backlogRun returns one trial whose downtime ends late in an interval, which then has the whole backlog.
func backlogRun() (*results.Run, *results.Trial) {
	b := runtest.NewBuilder(3, results.ExperimentInfo{Metric: results.MetricDowntime, Repetitions: 1, DurationS: 2})
	b.AddMeasured(500, 4e5, "events=kill leader at 500ms")
	b.AddTrials()
	t := &b.Run.Trials[0]
	t.Events = []results.Event{{OffsetS: 0.5, Description: "node 1 was killed", Action: eventscript.ActionKill}}
	t.DowntimeResult = results.DowntimeResult{DowntimeStartS: 0.5, DowntimeNs: 450e6}
	t.Series = nil
	for i, operations := range []uint64{100, 100, 50, 0, 250, 100, 100, 100, 100, 100} {
		t.Series = append(t.Series, results.Point{OffsetS: 0.2 * float64(i), Operations: operations, MaxNs: 1e6})
	}
	return b.Run, t
}

// vertices lists the points of a line up to a time. A bar marks a gap.
func vertices(s chart.Series, until float64) string {
	var all []string
	for _, p := range s.Points {
		if p.AfterGap {
			all = append(all, "|")
		}
		if p.X <= until {
			all = append(all, fmt.Sprintf("%.3g:%.0f", p.X, p.Y.Center))
		}
	}
	return strings.Join(all, " ")
}

// The load has 500 ops/s, and an interval lasts 200 ms.
func TestFailoverIsDrawnAsItWas(t *testing.T) {
	for name, tt := range map[string]struct {
		from, to            float64
		operations          []uint64 // of the first intervals
		throughput, latency string
	}{
		"in the middle of an interval": {
			from: 0.32, to: 0.68, operations: []uint64{100, 60, 0, 240},
			throughput: "0:500 0.1:500 0.26:500 0.32:500 0.32:0 0.68:0 0.68:2000 0.74:2000 0.9:500",
			latency:    "0:1 0.1:1 0.26:2 0.32:2 | 0.68:4 0.74:4 0.9:5",
		},
		"just after the first interval": {
			from: 0.202, to: 0.798, operations: []uint64{101, 0, 0, 1},
			throughput: "0:500 0.101:500 0.202:500 0.202:0 0.798:0 0.798:500 0.899:500",
			latency:    "0:1 0.1:1 0.2:1 | 0.798:4 0.799:4 0.9:5",
		},
		"within one interval": {
			from: 0.34, to: 0.38, operations: []uint64{100, 80},
			throughput: "0:500 0.17:500 0.34:500 0.34:0 0.38:0 0.38:500 0.39:500 0.5:500 0.7:500 0.9:500",
			latency:    "0:1 0.17:1 0.34:1 | 0.38:2 0.39:2 0.5:3 0.7:4 0.9:5",
		},
		"without a recovery": {
			from: 0.2, to: 5, operations: []uint64{100, 0, 0, 0, 0, 0, 0, 0, 0, 0},
			throughput: "0:500 0.1:500 0.2:500 0.2:0",
			latency:    "0:1 0.1:1 0.2:1",
		},
	} {
		run, trial := backlogRun()
		trial.DowntimeStartS, trial.DowntimeNs = tt.from, int64(math.Round(1e9*(tt.to-tt.from)))
		for i := range trial.Series {
			p := &trial.Series[i]
			if p.Operations = 100; i < len(tt.operations) {
				p.Operations = tt.operations[i]
			}
			p.MaxNs = int64(min(1, p.Operations)) * int64(i+1)
		}
		r := reporttest.NewReport(run)
		latency := reporttest.ChartsOf([]doc.Block{plot.TimeSeries(r)["v01"]})[0]
		assert.Equal(t, tt.throughput, vertices(plot.TimelineCharts(r)[0].Series[0], 1), name)
		assert.Equal(t, tt.latency, vertices(latency.Series[0], 1), name)
	}
}

func TestTimelineHasNoOutageIfSomeOperationsWereServed(t *testing.T) {
	run, trial := backlogRun()
	trial.DowntimeByOperation = map[string]int64{"put": 450e6, "get": 1e6}
	throughput := plot.TimelineCharts(reporttest.NewReport(run))[0].Series[0]
	assert.Equal(t, "0:500 0.1:500 0.3:500 0.5:250 0.7:0 0.9:1250", vertices(throughput, 1))
}

func TestTimelineShadesNoOrdinaryWait(t *testing.T) {
	run, trial := backlogRun()
	trial.NoDowntime = true
	c := plot.TimelineCharts(reporttest.NewReport(run))[0]
	assert.Empty(t, c.Outages)
	assert.Equal(t, "After node 1 was killed, there was no downtime.", c.Takeaway)
}

func TestDetailsDoNotRepeatTheTimeline(t *testing.T) {
	run, _ := backlogRun()
	page := reporttest.RenderHTML(t, reporttest.NewReport(run))
	assert.Equal(t, 1, strings.Count(page, "<h3>Throughput over time"))
	assert.Contains(t, page, "<h3>Latency over time")
}
