package analysis_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
)

func warningKinds(run *results.Run) []results.WarningKind {
	var kinds []results.WarningKind
	for _, w := range analysis.Summarize(run).Warnings {
		kinds = append(kinds, w.Kind)
	}
	return kinds
}

func TestWarningsAreOrderedBySeverity(t *testing.T) {
	assert.Equal(t, []results.WarningKind{
		results.WarnInvalidTrials,
		results.WarnElection,
		results.WarnControlDiffers,
		results.WarnTargetNote,
	}, warningKinds(runtest.Doubtful()))
}

// A trial in which the load generator lagged a little still counts, and a warning says by how much.
func TestLagWarning(t *testing.T) {
	run := runtest.OneLoad([]float64{100, 101, 99, 100, 100, 100})
	assert.Empty(t, analysis.Summarize(run).Warnings)

	for i, fraction := range []float64{0.05, 0.12, 0.31, 0.8} {
		run.Trials[i].LagFraction = fraction
	}
	run.Trials[3].Downgrade(results.OutcomeLate, "the load generator fell behind its schedule")
	require.Equal(t, []results.WarningKind{results.WarnInvalidTrials, results.WarnLag}, warningKinds(run))
	assert.Equal(t, stats.Estimate{Center: 0.31, Lo: 0.12, Hi: 0.31, N: 2}, analysis.Summarize(run).Warnings[1].Estimate)
}

func TestDrift(t *testing.T) {
	for _, rate := range []string{"0", "1000"} {
		t.Run("rate="+rate, func(t *testing.T) {
			steady := runtest.Drifting(nil, rate)
			assert.Empty(t, analysis.Summarize(steady).Warnings)
			assert.True(t, analysis.Drift(steady).Equivalent())

			rising := runtest.Drifting(map[string]float64{"v01": 0.5, "v02": 0.5}, rate)
			warnings := analysis.Summarize(rising).Warnings
			require.Len(t, warnings, 1)
			assert.Equal(t, results.WarnDrift, warnings[0].Kind)
			assert.Empty(t, warnings[0].Variants, "the whole run is affected")
			assert.InDelta(t, 1.25, warnings[0].Estimate.Center, 0.05)
			assert.Greater(t, analysis.Drift(rising).Center, 1.1)
		})
	}
}

func TestEventsAreNotDrift(t *testing.T) {
	run := runtest.Drifting(map[string]float64{"v01": -0.5, "v02": -0.5}, "0")
	for _, trial := range runtest.TrialsOf(run, "") {
		trial.Events = []results.Event{{Description: "kill"}}
	}
	assert.Empty(t, analysis.Summarize(run).Warnings)
}

// A variant that slows down is not averaged away by another that speeds up.
func TestOppositeDrifts(t *testing.T) {
	warnings := analysis.Summarize(runtest.Drifting(map[string]float64{"v01": 0.6, "v02": -0.4}, "0")).Warnings
	require.Len(t, warnings, 2)
	assert.Equal(t, []string{"v02"}, warnings[1].Variants)
	assert.Less(t, warnings[1].Estimate.Center, 0.9)
}
