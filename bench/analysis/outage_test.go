package analysis

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/results"
)

// A metric that no trial has is told, not guessed.
func TestAnswerWithoutFigures(t *testing.T) {
	run := &results.Run{Variants: []results.Variant{{ID: "v01", Role: results.RoleMeasured}}, Experiment: results.ExperimentInfo{Metric: results.MetricOutage}}
	run.Trials = []results.Trial{{Variant: "v01", Block: 1, Kind: results.TrialMeasured, Outcome: results.OutcomeOK, Operations: 1, OpsPerS: 1}}
	assert.Equal(t, "No variant has a time without service.", Summarize(run).Answers[0].Sentence)
}

// TestOnlyOneWithTrials: a single variant with valid trials wins only after enough blocks, and only if the others failed.
func TestOnlyOneWithTrials(t *testing.T) {
	run := &results.Run{
		Variants:   []results.Variant{{ID: "v01", Role: results.RoleMeasured, Params: map[string]string{"tick": "1"}}, {ID: "v02", Role: results.RoleMeasured}},
		Experiment: results.ExperimentInfo{Metric: results.MetricOutage, Axes: []string{"tick"}},
	}
	for block, want := range []string{
		"Not decided: it takes 4 valid repetitions, not 1.", "Not decided: it takes 4 valid repetitions, not 2.",
		"Not decided: it takes 4 valid repetitions, not 3.", "Not decided: there is no valid measurement of the baseline.",
	} {
		run.Trials = append(run.Trials,
			results.Trial{Variant: "v01", Block: block + 1, Kind: results.TrialMeasured, Outcome: results.OutcomeOK, Operations: 1, OpsPerS: 1, OutageNs: 5e6},
			results.Trial{Variant: "v02", Block: block + 1, Kind: results.TrialMeasured, Outcome: results.OutcomeInvalid})
		assert.Equal(t, want, Summarize(run).Answers[0].Sentence, "after %d blocks", block+1)
	}
	for _, trial := range run.TrialsOf("v02", results.TrialMeasured) {
		trial.Outcome = results.OutcomeFailed
	}
	assert.Equal(t, "Use tick 1: nothing else could do the work.", Summarize(run).Answers[0].Sentence)
}
