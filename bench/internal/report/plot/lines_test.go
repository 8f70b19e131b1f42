package plot_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/internal/humanize"
)

// A load sweep gets a chart, with each marker at the position of its value.
func TestLoadChart(t *testing.T) {
	r := reporttest.TopologyReport()
	sweep := design.Question{GroupBy: []string{"topology", "target", "calls", "op"}}
	runtest.Plan(r.Run, sweep)
	all.Analyze(r)
	c := r.Findings.Chart
	require.NotNil(t, c)
	assert.Equal(t, "clients", c.X.Title)
	assert.True(t, c.X.IsLog())
	assert.True(t, c.Y.IsLog())
	assert.Len(t, c.Legend, 6)
	points := chart.Points(c.Series)
	assert.Len(t, points, 18)
	for _, p := range points {
		assert.Contains(t, p.Tooltip, fmt.Sprint("clients=", p.X))
		assert.Contains(t, p.Tooltip, ": "+humanize.Count(p.Y.Center))
	}
	assert.Contains(t, reporttest.RenderHTML(t, r), "<h3>Throughput by clients</h3>")

	for i := range r.Run.Variants {
		r.Run.Variants[i].Baseline = i%2 > 0
	}
	for _, result := range runtest.Decide(runtest.Plan(r.Run, sweep)).Results {
		assert.True(t, slices.IsSorted(result.Variants()), "a baseline must not reorder the loads: %v", result.Variants())
	}

	// If the number of clients depends on the value size, the size is the x axis.
	r.Run.Experiment.Axes = append(r.Run.Experiment.Axes, "value-size")
	sizeByClients := map[string]string{"1": "64KiB", "16": "256", "256": "1MiB"}
	for _, v := range r.Run.Variants {
		v.Params["value-size"] = sizeByClients[v.Params["clients"]]
	}
	runtest.Plan(r.Run, sweep)
	all.Analyze(r)
	c = plot.LoadSweep(r)
	require.NotNil(t, c)
	assert.Equal(t, "value-size", c.X.Title)
	assert.Len(t, c.Legend, 6)

	assert.Nil(t, reporttest.ChunkSizeReport().Findings.Chart, "a comparison of settings has no x axis")
}

func TestPageHighlightsOnlyTheChoice(t *testing.T) {
	for _, factor := range []float64{2, 1} {
		r := reporttest.NewReport(runtest.Comparison(runtest.Throughputs{
			"a=x": runtest.Scaled(0.5, runtest.Quiet), "a=y": runtest.Quiet, "a=z": runtest.Scaled(factor, runtest.Quiet),
		}))
		assert.Equal(t, 1, strings.Count(reporttest.RenderHTML(t, r), `<tr class="is-better">`))
	}
}

// An error bar that extends below the lowest median is drawn in full, on linear and log axes.
func TestErrorBarsAreNotClipped(t *testing.T) {
	for _, highest := range []float64{120, 5000} {
		line := chart.Series{Points: []chart.Point{
			{X: 0, Y: stats.Estimate{Center: 100, Lo: 20, Hi: 110}},
			{X: 1, Y: stats.Estimate{Center: highest, Lo: highest - 5, Hi: highest + 5}},
		}}
		c := plot.LineChart("", chart.Linear(1), []chart.Series{line}, "y", humanize.Count)
		assert.LessOrEqual(t, c.Y.At(0), 20.001)
		assert.GreaterOrEqual(t, c.Y.At(1), highest+5)
	}
}
