package analysis

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

// A metric that no trial has is told, not guessed.
func TestAnswerWithoutFigures(t *testing.T) {
	run := &results.Run{Variants: []results.Variant{{ID: "v01", Role: results.RoleMeasured}}, Experiment: results.ExperimentInfo{Metric: results.MetricDowntime}}
	run.Trials = []results.Trial{{Variant: "v01", Repetition: 1, Kind: results.TrialMeasured, Outcome: results.OutcomeOK, Operations: 1, OpsPerS: 1}}
	assert.Equal(t, "No variant has a time without service.", Summarize(run).Results[0].Sentence)
}

// TestOnlyOneWithTrials: a single variant with valid trials wins only after enough blocks, and only if the others failed.
func TestOnlyOneWithTrials(t *testing.T) {
	run := &results.Run{
		Variants:   []results.Variant{{ID: "v01", Role: results.RoleMeasured, Params: map[string]string{"tick": "1"}}, {ID: "v02", Role: results.RoleMeasured}},
		Experiment: results.ExperimentInfo{Metric: results.MetricDowntime, Axes: []string{"tick"}},
	}
	for repetition, want := range []string{
		"Not decided: it takes 4 valid repetitions, not 1.", "Not decided: it takes 4 valid repetitions, not 2.",
		"Not decided: it takes 4 valid repetitions, not 3.", "Not decided: there is no valid measurement of the baseline.",
	} {
		run.Trials = append(run.Trials,
			results.Trial{Variant: "v01", Repetition: repetition + 1, Kind: results.TrialMeasured, Outcome: results.OutcomeOK, Operations: 1, OpsPerS: 1, DowntimeNs: 5e6},
			results.Trial{Variant: "v02", Repetition: repetition + 1, Kind: results.TrialMeasured, Outcome: results.OutcomeInvalid})
		assert.Equal(t, want, Summarize(run).Results[0].Sentence, "after %d blocks", repetition+1)
	}
	for _, trial := range run.TrialsOf("v02", results.TrialMeasured) {
		trial.Outcome = results.OutcomeFailed
	}
	assert.Equal(t, "Use tick 1: nothing else could do the work.", Summarize(run).Results[0].Sentence)
}

// The election is called a part of the downtime only if it fits into it, and a new leader is claimed only if one led.
func TestElectionWithinDowntime(t *testing.T) {
	const downtime = "1 s without service after the leader died"
	for _, c := range []struct {
		election time.Duration
		atLeast  []string
		want     string
	}{
		{900 * time.Millisecond, nil, downtime + ", 900 ms of it until another node led."},
		{900 * time.Millisecond, []string{results.MetricLeaderless}, downtime + ", at least 900 ms of it without a new leader."},
		{1100 * time.Millisecond, nil, downtime + "."},
		{0, nil, downtime + "."},
	} {
		run := arms("a", map[string][]float64{"clients=1": quiet})
		run.Experiment.Metric = results.MetricDowntime
		run.Variants[0].Config["events"] = "kill leader at 1s"
		for _, trial := range run.TrialsOf("", results.TrialMeasured) {
			trial.DowntimeNs = int64(time.Second)
			trial.LeaderlessNs = int64(c.election)
			trial.CensoredMetrics = c.atLeast
		}
		assert.Equal(t, c.want, Summarize(run).Headline)
	}
}
