package overview

import (
	"slices"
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
		for i, texts := range [][]string{warnings([]*report.Report{r}), observations([]*report.Report{r})} {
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
