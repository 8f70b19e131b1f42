package overview

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/request"
	"raftlab/bench/internal/results/warning"
)

// Noise in any number of parts gets one line. The page has the commands that repeat them with the user's settings.
func TestNoiseGetsOneLine(t *testing.T) {
	o := saveOverview(t, t.TempDir(), throughputID, batchingID, chunkingID, chunkSizeID)
	for _, r := range o.Reports() {
		r.Run.Request = request.Request{Program: "bin/raftbench", Experiment: r.Run.Experiment.Name}.
			WithMeasure("repetitions", "12").WithSetting("tls", "on")
	}
	quiet := o.Digest().Text()
	assert.NotContains(t, quiet, "Noise may")
	assert.NotContains(t, renderPage(t, o), "Noise may")

	short := warning.ShortWindow.New()
	short.Estimate.Center = 3
	o.Runs[throughputID].Summary.Warnings.Add(warning.BusyMachine.New())
	o.Runs[chunkSizeID].Summary.Warnings.Add(warning.ControlInconclusive.New(), short)
	const line = "  !  Noise may affect throughput and chunk-size; the report has the remedy\n"
	assert.Equal(t, strings.Replace(quiet, "  ✓  Read-back", line+"  ✓  Read-back", 1), o.Digest().Text())

	page := renderPage(t, o)
	assert.Contains(t, page, "the machine was busy")
	assert.Contains(t, page, ">bin/raftbench run throughput-short --tls on --repetitions 24<")
	assert.Contains(t, page, ">bin/raftbench run chunk-size-short --tls on --duration 3s --repetitions 12<")
	assert.NotContains(t, page, "run chunking-short")
	assert.NotContains(t, page, "try --")
}

// The first table gives no advice, but its figures lead the page.
func TestNoiseLineCoversTheFirstTable(t *testing.T) {
	run := simulateThroughput(t, nil, func(map[string]string) float64 { return 10e3 })
	lineOf := func(run *results.Run) doc.Note { return noiseLine(overviewOf(throughputID, run)) }
	assert.Empty(t, lineOf(run).Items)

	noisy := lineOf(disturb(run, run.Design.Controls()[0].Variant, 1, 1.6))
	require.Len(t, noisy.Items, 1)
	assert.Contains(t, noisy.Items[0], throughputID)
}
