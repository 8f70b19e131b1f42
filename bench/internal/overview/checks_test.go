package overview

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
)

// The first part shows absolute values and no verdicts, so other noise matters there than in its report.
func TestWarningsSuitWhatAPartShows(t *testing.T) {
	for dir, want := range map[string][2]string{
		ThroughputID: {"the machine was busy", "A/A control"},
		ChunkSizeID:  {"A/A control", "the machine was busy"},
	} {
		r := &report.Report{Dir: dir, Run: &results.Run{}}
		r.Summary.Warnings.Add(results.WarnControlInconclusive.New())
		r.Summary.Observations.Add(results.WarnBusyMachine.New())
		for i, texts := range [][]string{warnings([]*report.Report{r}, true), observations([]*report.Report{r})} {
			if assert.Len(t, texts, 1, dir) {
				assert.Contains(t, texts[0], want[i], dir)
			}
		}
	}
}

// Whether a strategy works at the message-size limit does not depend on speed, but a timeout does.
func TestSpeedDoesNotChangeOutcomesAtTheLimit(t *testing.T) {
	r := saveOverview(t, t.TempDir(), ChunkingID).Runs[ChunkingID]
	speed := results.Warnings{results.WarnSpeedup.New(), results.WarnBusyMachine.New()}
	election := results.WarnElection.New()
	r.Summary.Warnings = slices.Clone(speed)
	r.Summary.Warnings.Add(election)
	r.Summary.Observations = nil

	relevant, harmless := weigh(r)
	assert.Equal(t, results.Warnings{election}, relevant)
	assert.Equal(t, speed, harmless)

	r.Variant("v02").Errors = 1
	relevant, harmless = weigh(r)
	assert.Equal(t, r.Summary.Warnings, relevant)
	assert.Empty(t, harmless)
}

// Noise in any number of parts gets one line, whose command repeats them with the user's settings.
func TestNoiseGetsOneLine(t *testing.T) {
	o := saveOverview(t, t.TempDir(), ThroughputID, BatchingID, ChunkSizeID)
	for _, r := range o.Reports() {
		r.Run.Command = []string{"bin/raftbench", "run", r.Run.Experiment.Name, "--repetitions", "12", "--tls", "on"}
	}
	quiet := o.Digest().Text()
	assert.NotContains(t, quiet, "Noise may")

	short := results.WarnShortWindow.New()
	short.Estimate.Center = 3
	o.Runs[ThroughputID].Summary.Warnings.Add(results.WarnBusyMachine.New())
	o.Runs[ChunkSizeID].Summary.Warnings.Add(results.WarnControlInconclusive.New(), short)
	const command = "bin/raftbench run throughput --tls on --repetitions 24; " +
		"bin/raftbench run chunk-size-short --repetitions 12 --tls on --duration 3s"
	const line = `Noise may affect "Throughput and latency" and "Chunk size". To measure again:  ` + command
	assert.Equal(t, strings.Replace(quiet, "\nSummary", line+"\n\nSummary", 1), o.Digest().Text())

	page := renderPage(t, o)
	assert.Contains(t, page, "the machine was busy")
	assert.Contains(t, page, command)
	assert.NotContains(t, page, "try --")
}
