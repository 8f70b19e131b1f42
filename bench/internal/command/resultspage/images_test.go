package main

import (
	"encoding/xml"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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

func parseFigure(t *testing.T, draw func(excerpt) (*chart.Image, error), run *results.Run) parsedFigure {
	t.Helper()
	img, err := draw(newExcerpt(analyze(run)))
	require.NoError(t, err)
	var b strings.Builder
	require.NoError(t, img.WriteSVG(&b))
	svg := b.String()
	assert.NotContains(t, svg, "NaN")
	var f parsedFigure
	require.NoError(t, xml.Unmarshal([]byte(svg), &f))
	return f
}

// transportsRun has a curve for each of two transports. Each larger chunk size doubles the throughput.
func transportsRun(topology string, speed float64) *results.Run {
	b := runtest.NewBuilder(1, results.ExperimentInfo{
		Axes:        []string{"peer-transport", "chunk-size"},
		Metric:      "ops/s",
		Repetitions: 4,
		DurationS:   1,
	})
	for _, transport := range []string{"peer-transport=stream", "peer-transport=unary"} {
		baseline := b.AddMeasured(speed, 1e6, transport, "chunk-size=64KiB")
		baseline.Baseline = true
		b.AddMeasured(2*speed, 1e6, transport, "chunk-size=256KiB")
		b.AddMeasured(4*speed, 1e6, transport, "chunk-size=1MiB")
	}
	for i := range b.Run.Variants {
		b.Run.Variants[i].Config["topology"] = topology
	}
	b.AddTrials()
	return b.Run
}

func TestTransportsImage(t *testing.T) {
	run := transportsRun("multi-process", 100)
	f := parseFigure(t, func(e excerpt) (*chart.Image, error) {
		e, err := e.WithCeiling(newExcerpt(analyze(transportsRun("simulated", 150))))
		require.NoError(t, err)
		return transportsImage(e)
	}, run)
	assert.Subset(t, f.Texts, []string{"Chunks on a stream", "One RPC per chunk:", "simulated ceiling", "64 KiB"})

	rise := map[string]float64{} // by class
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
		rise[p.Class] = y[0] - y[2]
		assert.Greater(t, x[2]-x[0], 0.8*f.Width, "there is one panel")
		assert.InDelta(t, x[1]-x[0], x[2]-x[1], 0.1, "the x axis is logarithmic")
		assert.InDelta(t, 2, (y[1]-y[2])/(y[0]-y[1]), 0.4, "the y axis is linear")
		assert.Less(t, y[2], y[0], "higher throughput is drawn higher")
	}
	require.Len(t, rise, 4)
	assert.InDelta(t, 1.5, rise["line c2 dashed"]/rise["line c2"], 0.1)
	assert.Equal(t, 6, errorBars)

	_, err := transportsImage(newExcerpt(analyze(run)))
	require.ErrorContains(t, err, `no point at chunk-size=256KiB for the label "simulated ceiling"`)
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
