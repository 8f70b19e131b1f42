package main

import (
	"encoding/xml"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
)

// parsedFigure is a figure as a browser reads it.
type parsedFigure struct {
	Width  float64  `xml:"width,attr"`
	Height float64  `xml:"height,attr"`
	Texts  []string `xml:"text"`
	Paths  []struct {
		Class string `xml:"class,attr"`
		D     string `xml:"d,attr"`
	} `xml:"path"`
}

func parseFigure(t *testing.T, draw func(*report.Report) (*chart.Image, error), run *results.Run) parsedFigure {
	t.Helper()
	img, err := draw(analyze(run))
	require.NoError(t, err)
	var b strings.Builder
	require.NoError(t, img.WriteSVG(&b))
	svg := b.String()
	assert.NotContains(t, svg, "NaN")
	var f parsedFigure
	require.NoError(t, xml.Unmarshal([]byte(svg), &f))
	return f
}

// linksRun has a curve for each of two transports on each of two links. Larger chunks are faster.
func linksRun() *results.Run {
	b := runtest.NewBuilder(1, results.ExperimentInfo{
		Axes:        []string{"peer-transport", "link-delay", "chunk-size"},
		GroupBy:     []string{"peer-transport", "link-delay"},
		Metric:      "ops/s",
		Repetitions: 4,
		DurationS:   1,
	})
	for _, transport := range []string{"peer-transport=stream", "peer-transport=unary"} {
		for _, link := range []string{"link-delay=0s", "link-delay=1ms"} {
			baseline := b.AddMeasured(400, 1e6, transport, link, "chunk-size=1MiB")
			baseline.Baseline = true
			id := baseline.ID
			b.AddMeasured(100, 1e6, transport, link, "chunk-size=4KiB").BaselineID = id
			b.AddMeasured(200, 1e6, transport, link, "chunk-size=64KiB").BaselineID = id
		}
	}
	b.AddTrials()
	return b.Run
}

func TestCurvesImage(t *testing.T) {
	f := parseFigure(t, curvesImage, linksRun())
	assert.InDelta(t, 860, f.Width, 0)
	assert.InDelta(t, 330, f.Height, 0, "two panels fit side by side")
	assert.Subset(t, f.Texts, []string{
		"Streamed chunks", "One RPC per chunk", "Loopback", "Link with 2 ms round trip", "Chunk size", "64 KiB",
	})

	var lines []string
	errorBars := 0
	for _, p := range f.Paths {
		if strings.HasPrefix(p.Class, "whisker") {
			errorBars++
		}
		if !strings.Contains(p.D, "L") {
			continue
		}
		var x, y [3]float64
		_, err := fmt.Sscanf(p.D, "M%f %fL%f %fL%f %f", &x[0], &y[0], &x[1], &y[1], &x[2], &y[2])
		require.NoError(t, err, p.D)
		lines = append(lines, fmt.Sprintf("%s in panel %d", p.Class, int(2*x[0]/f.Width)))
		assert.InDelta(t, x[1]-x[0], x[2]-x[1], 0.1, "the x axis is logarithmic")
		assert.InDelta(t, 2, (y[1]-y[2])/(y[0]-y[1]), 0.4, "the y axis is linear")
		assert.Less(t, y[2], y[0], "higher throughput is drawn higher")
	}
	want := []string{"line c1 in panel 0", "line c2 in panel 0", "line c1 in panel 1", "line c2 in panel 1"}
	assert.Equal(t, want, lines)
	assert.Equal(t, 12, errorBars)

	_, err := curvesImage(analyze(runtest.Stores()))
	require.ErrorIs(t, err, errNoResults)
}

func TestBarsImage(t *testing.T) {
	f := parseFigure(t, barsImage, runtest.Stores())
	assert.Subset(t, f.Texts, []string{"Puts, 1 client", "Gets, 256 clients", "hashicorp/raft", "23.9k"})

	var lengths []float64
	var classes []string
	for _, p := range f.Paths {
		var left, y, right float64
		_, err := fmt.Sscanf(p.D, "M%f %fH%f", &left, &y, &right)
		require.NoError(t, err, p.D)
		assert.Less(t, right, f.Width)
		assert.Less(t, y, f.Height)
		if strings.HasPrefix(p.Class, "bar") {
			lengths = append(lengths, right-left)
			classes = append(classes, p.Class)
		}
	}
	require.Len(t, lengths, 15)
	assert.Equal(t, []string{"bar baseline", "bar"}, classes[:2])
	assert.InDelta(t, 2.3, lengths[1]/lengths[0], 0.2)

	assert.Contains(t, parseFigure(t, barsImage, runtest.Chunking()).Texts, "failed")
}

// The throughput of an open loop is only its rate.
func TestBarsLeaveOutTheOtherLoop(t *testing.T) {
	img, err := barsImage(analyze(runtest.BothLoops()))
	require.NoError(t, err)
	require.Len(t, img.Panels, 1)
	assert.NotContains(t, img.Panels[0].Title, "10000")
}
