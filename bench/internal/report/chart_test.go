package report

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/design"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
)

// A load sweep gets a chart, with each marker at the position of its value.
func TestLoadChart(t *testing.T) {
	r := topologyReport()
	sweep := design.Question{GroupBy: []string{"topology", "target", "calls", "op"}}
	runtest.Plan(r.Run, sweep)
	Analyze(r)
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
	assert.Contains(t, renderHTML(t, r), "<h3>Throughput by clients</h3>")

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
	Analyze(r)
	c = LoadChart(r)
	require.NotNil(t, c)
	assert.Equal(t, "value-size", c.X.Title)
	assert.Len(t, c.Legend, 6)

	assert.Nil(t, chunkSizeReport().Findings.Chart, "a comparison of settings has no x axis")
}

// A comparison of settings gets a dot plot, with the best variant first and one axis per group.
func TestDotPlot(t *testing.T) {
	r := chunkSizeReport()
	groups := measuredVariants(r, r.Answer.Results, true).Groups
	require.Len(t, groups, 2)
	assert.Equal(t, "link-delay=0s link-bandwidth=0 (unlimited)", groups[0].Title)
	assert.Len(t, referencesTables(r), 1)

	for _, group := range groups {
		require.NotNil(t, group.Plot)
		previous := math.Inf(1)
		for i, row := range group.Rows {
			if row.Failed {
				assert.Zero(t, row.Plotted, "a failed variant has no dot")
				assert.Len(t, group.Rows, i+1, "a failed variant comes last")
				continue
			}
			value := row.Metrics[results.MetricThroughput].Center
			assert.LessOrEqual(t, value, previous, "%s is better than the previous row", row.Name)
			assert.InDelta(t, value, row.Plotted.Center, 0, row.Name)
			previous = value
		}
	}
}

func TestPageHighlightsTheGoodVariants(t *testing.T) {
	for want, factor := range map[int]float64{1: 2, 2: 1} {
		r := newReport(runtest.Comparison(runtest.Throughputs{
			"a=x": runtest.Scaled(0.5, runtest.Quiet), "a=y": runtest.Quiet, "a=z": runtest.Scaled(factor, runtest.Quiet),
		}))
		assert.Equal(t, want, strings.Count(renderHTML(t, r), `<tr class="best">`))
	}
}

// An error bar that extends below the lowest median is drawn in full, on linear and log axes.
func TestErrorBarsAreNotClipped(t *testing.T) {
	for _, highest := range []float64{120, 5000} {
		line := chart.Series{Points: []chart.Point{
			{X: 0, Y: stats.Estimate{Center: 100, Lo: 20, Hi: 110}},
			{X: 1, Y: stats.Estimate{Center: highest, Lo: highest - 5, Hi: highest + 5}},
		}}
		c := lineChart("", chart.Linear(1), []chart.Series{line}, "y", humanize.Count)
		assert.LessOrEqual(t, c.Y.At(0), 20.001)
		assert.GreaterOrEqual(t, c.Y.At(1), highest+5)
	}
}
