package analysis

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// twoBuilds returns a run of two builds with 40 repetitions each. fill completes each trial.
func twoBuilds(metric string, fill func(t *results.Trial, isNew bool)) *results.Run {
	run := &results.Run{
		Complete:   true,
		Experiment: results.ExperimentInfo{Metric: metric, Axes: []string{"build"}, Repetitions: 40},
		Variants: []results.Variant{
			{ID: "v01", Role: results.RoleMeasured, Baseline: true, Params: map[string]string{"build": "old"}},
			{ID: "v02", Role: results.RoleMeasured, BaselineID: "v01", Params: map[string]string{"build": "new"}},
		},
	}
	for repetition := 1; repetition <= run.Experiment.Repetitions; repetition++ {
		for _, v := range run.Variants {
			t := results.Trial{
				Variant: v.ID, Repetition: repetition, Kind: results.TrialMeasured, Outcome: results.OutcomeOK,
				Operations: 1000, OpsPerS: 1000, WindowS: 1,
			}
			fill(&t, !v.Baseline)
			run.Trials = append(run.Trials, t)
		}
	}
	return run
}

// Lower bounds give no ratio and pass no gate. They fail one only if the bound itself is a regression.
func TestCensoredFiguresAreNotCompared(t *testing.T) {
	type downtime struct {
		seconds int64
		atLeast bool
	}
	for name, c := range map[string]struct {
		old, new downtime
		gate     GateStatus
	}{
		"both cut off alike":            {downtime{33, true}, downtime{33, true}, GateInconclusive},
		"a bound that seems better":     {downtime{20, false}, downtime{5, true}, GateInconclusive},
		"a bound that is already worse": {downtime{1, false}, downtime{33, true}, GateRegression},
		"worse than a bound":            {downtime{5, true}, downtime{20, false}, GateInconclusive},
	} {
		run := twoBuilds(results.MetricDowntime, func(t *results.Trial, isNew bool) {
			d := c.old
			if isNew {
				d = c.new
			}
			t.DowntimeNs = d.seconds*1e9 + int64(t.Repetition)
			if d.atLeast {
				t.CensoredMetrics = []string{results.MetricDowntime}
			}
		})
		result := Summarize(run).Results[0]
		assert.Equal(t, Inconclusive, result.Kind, name)
		assert.Contains(t, result.Sentence, "at least", name)
		assert.Equal(t, stats.Estimate{}, result.Comparisons[0].Ratio, name)

		run.Experiment.MaxRegression = 0.05
		gate := EvaluateGate(run)
		assert.Equal(t, c.gate, gate.Status, name)
		assert.Contains(t, gate.Rows[0].Problem, "at least", name)
		assert.False(t, gate.NeedsRepetitions(), name)
	}
}
