package analysis_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/drift"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
)

func warningKinds(run *results.Run) []warning.Kind {
	var kinds []warning.Kind
	for _, w := range runtest.Summarize(run).Warnings {
		kinds = append(kinds, w.Kind)
	}
	return kinds
}

func TestWarningsAreOrderedBySeverity(t *testing.T) {
	assert.Equal(t, []warning.Kind{
		warning.InvalidTrials,
		warning.Election,
		warning.ControlDiffers,
		warning.TargetNote,
	}, warningKinds(runtest.Doubtful()))
}

// A trial in which the load generator lagged a little still counts, and a warning says by how much.
func TestLagWarning(t *testing.T) {
	run := runtest.OneLoad([]float64{100, 101, 99, 100, 100, 100})
	assert.Empty(t, runtest.Summarize(run).Warnings)

	for i, fraction := range []float64{0.05, 0.12, 0.31, 0.8} {
		run.Trials[i].LagFraction = fraction
	}
	run.Trials[3].Downgrade(results.OutcomeLate, "the load generator fell behind its schedule")
	require.Equal(t, []warning.Kind{warning.InvalidTrials, warning.Lag}, warningKinds(run))
	assert.Equal(t, stats.Estimate{Center: 0.31, Lo: 0.12, Hi: 0.31, N: 2}, runtest.Summarize(run).Warnings[1].Estimate)
}

func TestDrift(t *testing.T) {
	for _, rate := range []string{"0", "1000"} {
		t.Run("rate="+rate, func(t *testing.T) {
			steady := runtest.Drifting(nil, rate)
			assert.Empty(t, runtest.Summarize(steady).Warnings)
			assert.True(t, drift.Of(steady).Equivalent())

			rising := runtest.Drifting(map[string]float64{"v01": 0.5, "v02": 0.5}, rate)
			warnings := runtest.Summarize(rising).Warnings
			require.Len(t, warnings, 1)
			assert.Equal(t, warning.Drift, warnings[0].Kind)
			assert.Empty(t, warnings[0].Variants, "the whole run is affected")
			assert.InDelta(t, 1.25, warnings[0].Estimate.Center, 0.05)
			assert.Greater(t, drift.Of(rising).Center, 1.1)
		})
	}
}

// With random pauses, a small difference between the counts of two halves is chance.
func TestDriftWithThinkTime(t *testing.T) {
	drifts := func(thinkTime string, divisor uint64) bool {
		run := runtest.Drifting(map[string]float64{"v01": 0.5, "v02": 0.5}, "0")
		for i := range run.Variants {
			run.Variants[i].Config["think-time"] = thinkTime
		}
		for _, trial := range runtest.TrialsOf(run, "") {
			for i := range trial.Series {
				trial.Series[i].Operations /= divisor
			}
		}
		return runtest.Summarize(run).Warnings.Has(warning.Drift)
	}
	assert.True(t, drifts("10ms", 1), "thousands of operations")
	assert.False(t, drifts("10ms", 100), "dozens of operations")
	assert.True(t, drifts("0s", 100), "dozens of operations without pauses")
}

func TestEventsAreNotDrift(t *testing.T) {
	run := runtest.Drifting(map[string]float64{"v01": -0.5, "v02": -0.5}, "0")
	for _, trial := range runtest.TrialsOf(run, "") {
		trial.Events = []results.Event{{Description: "kill"}}
	}
	assert.Empty(t, runtest.Summarize(run).Warnings)
}

// A variant that slows down is not averaged away by another that speeds up.
func TestOppositeDrifts(t *testing.T) {
	warnings := runtest.Summarize(runtest.Drifting(map[string]float64{"v01": 0.6, "v02": -0.4}, "0")).Warnings
	require.Len(t, warnings, 2)
	assert.Equal(t, []string{"v02"}, warnings[1].Variants)
	assert.Less(t, warnings[1].Estimate.Center, 0.9)
}

// withControl returns a run of a baseline, a variant and an A/A control with the given throughputs.
func withControl(baseline, variant, control []float64) *results.Run {
	return runtest.New([]results.Variant{
		runtest.Baseline("v01", "a=1"),
		runtest.Variant("v02", "a=2"),
		runtest.WithRole(results.RoleAA, runtest.Variant("v03", "a=1")),
	}, runtest.Throughputs{"v01": baseline, "v02": variant, "v03": control})
}

// A narrow interval counts for little if two identical clusters are far apart.
func TestControlFarFromEquivalentGivesNoAdvice(t *testing.T) {
	baseline := []float64{100, 100, 100, 100}
	control := []float64{67, 150, 67, 150}
	result := runtest.FirstResult(withControl(baseline, []float64{130, 131, 129, 130}, control))
	assert.Equal(t, answer.Inconclusive, result.Kind)
	assert.Equal(t, warning.ControlFar, result.Warning().Kind)
	assert.Equal(t, "v01", result.Best)

	result = runtest.FirstResult(withControl(baseline, []float64{1300, 1310, 1290, 1300}, control))
	assert.Equal(t, answer.UseGood, result.Kind, "the gain exceeds anything that the control allows")
}

func TestEquivalentControlIsNoWarning(t *testing.T) {
	baseline := []float64{100, 101, 99, 100}
	summary := runtest.Summarize(withControl(baseline, baseline, []float64{103.2, 104.21, 102.2, 103.21}))
	require.True(t, summary.Controls[0].Ratio.Significant())
	assert.Empty(t, summary.Warnings)
}

func TestVariantThatSlowsDownIsNotCompared(t *testing.T) {
	run := runtest.Drifting(map[string]float64{"v02": -0.5}, "0")
	for i := range run.Trials {
		run.Trials[i].Operations = 1000
		run.Trials[i].OpsPerS = 1000
	}
	c := runtest.FirstResult(run).Row("v02").Comparison
	require.NotNil(t, c.Warning)
	assert.Equal(t, warning.Slowdown, c.Warning.Kind)
	assert.Equal(t, stats.Inconclusive, c.Verdict)
}
