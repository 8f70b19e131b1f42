package analysis_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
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

func TestWhatAFarControlWithholds(t *testing.T) {
	erratic := []float64{670, 1500, 670, 1500, 670, 1500}
	for _, tt := range []struct {
		name             string
		variant, control []float64
		want             warning.Kind
	}{
		{
			name:    "a gain that an identical cluster exceeds",
			variant: runtest.Scaled(1.15, runtest.Quiet),
			control: runtest.Scaled(1.2, runtest.Quiet),
			want:    warning.ControlFar,
		},
		{name: "an inconclusive ratio claims nothing", variant: runtest.MayGain, control: erratic},
	} {
		c := compare(withControl(runtest.Quiet, tt.variant, tt.control), results.MetricThroughput)
		assert.Equal(t, tt.want, kindOf(c.Warning), tt.name)
	}

	run := withControl(runtest.Quiet, runtest.Quiet, runtest.Scaled(1.2, runtest.Quiet))
	assert.InEpsilon(t, 1.2, runtest.Summarize(run).Controls[0].Ratio.Center, 1e-9, "the control shows its own ratio")
}

// A warning says which trial it is about, unless there can be no doubt.
func TestSubjectOfTrialWarning(t *testing.T) {
	for _, tt := range []struct {
		name       string
		trials     runtest.Throughputs
		hasSubject bool
	}{
		{name: "the only trial", trials: runtest.Throughputs{"x=a": {1000}}},
		{name: "one of two repetitions", trials: runtest.Throughputs{"x=a": {1000, 1000}}, hasSubject: true},
		{name: "an interrupted comparison", trials: runtest.Throughputs{"x=a": {1000}, "x=b": nil}, hasSubject: true},
	} {
		warnings := runtest.Summarize(edited(runtest.Of(tt.trials), inRepetition("v01", 1, warn(warning.Election)))).Warnings
		require.Len(t, warnings, 1, tt.name)
		assert.Equal(t, tt.hasSubject, warnings[0].Subject != "", tt.name)
	}
}
