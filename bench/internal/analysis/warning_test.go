package analysis_test

import (
	"slices"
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
		return analysis.Summarize(run).Warnings.Has(results.WarnDrift)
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
	assert.Empty(t, analysis.Summarize(run).Warnings)
}

// A variant that slows down is not averaged away by another that speeds up.
func TestOppositeDrifts(t *testing.T) {
	warnings := analysis.Summarize(runtest.Drifting(map[string]float64{"v01": 0.6, "v02": -0.4}, "0")).Warnings
	require.Len(t, warnings, 2)
	assert.Equal(t, []string{"v02"}, warnings[1].Variants)
	assert.Less(t, warnings[1].Estimate.Center, 0.9)
}

// withControl returns a run of a baseline, a variant and an A/A control with the given throughputs.
func withControl(baseline, variant, control []float64) *results.Run {
	return runtest.New([]results.Variant{
		runtest.Baseline("v01", "a=1"),
		runtest.Variant("v02", "a=2", "v01"),
		runtest.WithRole(results.RoleAA, runtest.Variant("v03", "a=1", "v01")),
	}, runtest.Throughputs{"v01": baseline, "v02": variant, "v03": control})
}

// A narrow interval counts for little if two identical clusters are far apart.
func TestControlFarFromEquivalentGivesNoAdvice(t *testing.T) {
	baseline := []float64{100, 100, 100, 100}
	control := []float64{67, 150, 67, 150}
	result := analysis.Summarize(withControl(baseline, []float64{130, 131, 129, 130}, control)).Results[0]
	assert.Equal(t, analysis.Inconclusive, result.Kind)
	assert.Equal(t, results.WarnControlFar, result.Warning().Kind)
	assert.Equal(t, "v01", result.Best)

	result = analysis.Summarize(withControl(baseline, []float64{1300, 1310, 1290, 1300}, control)).Results[0]
	assert.Equal(t, analysis.UseGood, result.Kind, "the gain exceeds anything that the control allows")
}

func TestEquivalentControlIsNoWarning(t *testing.T) {
	baseline := []float64{100, 101, 99, 100}
	summary := analysis.Summarize(withControl(baseline, baseline, []float64{103.2, 104.21, 102.2, 103.21}))
	require.True(t, summary.Variant("v03").Ratio.Significant())
	assert.Empty(t, summary.Warnings)
}

func TestVariantThatSlowsDownIsNotCompared(t *testing.T) {
	run := runtest.Drifting(map[string]float64{"v02": -0.5}, "0")
	for i := range run.Trials {
		run.Trials[i].Operations = 1000
		run.Trials[i].OpsPerS = 1000
	}
	summary := analysis.Summarize(run)
	i := slices.IndexFunc(summary.Variants, func(v analysis.VariantSummary) bool { return v.Warning != nil })
	require.Equal(t, 1, i)
	assert.Equal(t, results.WarnSlowdown, summary.Variants[i].Warning.Kind)
	assert.Equal(t, stats.Inconclusive, summary.Variants[i].Verdict)
}

func TestFewRepetitionsWarnOnlyIfVariantsAreCompared(t *testing.T) {
	for setting, isWarning := range map[string]bool{"linger": true, "link-delay": false} {
		run := runtest.Comparison(runtest.Throughputs{setting + "=1ms": {900, 910}, setting + "=5ms": {500, 510}})
		run.Warnings.Add(results.WarnFewRepetitions.New("needed", 4, "repetitions", 2))
		assert.Equal(t, isWarning, analysis.Summarize(run).Warnings.Has(results.WarnFewRepetitions), setting)
	}
}
