package audit_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/audit"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
)

func kindsOf(warnings warning.List) []warning.Kind {
	var kinds []warning.Kind
	for _, w := range warnings {
		kinds = append(kinds, w.Kind)
	}
	return kinds
}

// quietRun returns a run without warnings. Trials 0 to 5 are those of v01, and 6 to 11 those of v02.
func quietRun() *results.Run {
	return runtest.Comparison(runtest.Throughputs{"a=1": runtest.Quiet, "a=2": runtest.Quiet})
}

// onlyWarning returns the warning of a run that must have exactly one, of the given kind.
func onlyWarning(t *testing.T, run *results.Run, kind warning.Kind) warning.Warning {
	t.Helper()
	warnings := audit.Warnings(run, nil)
	require.Equal(t, []warning.Kind{kind}, kindsOf(warnings))
	return warnings[0]
}

func TestWarningsAreOrderedBySeverity(t *testing.T) {
	assert.Equal(t, []warning.Kind{
		warning.InvalidTrials,
		warning.Election,
		warning.ControlDiffers,
		warning.TargetNote,
	}, kindsOf(runtest.Summarize(runtest.Doubtful()).Warnings))
}

func TestTrialsShareAWarningDespiteTheirExamples(t *testing.T) {
	run := quietRun()
	run.Trials[0].Warnings.Add(warning.Errors.New("codes", "Unavailable"))
	run.Trials[1].Warnings.Add(warning.Errors.New("codes", "Unavailable", "example", "node 2 is busy"))
	run.Trials[2].Warnings.Add(warning.Errors.New("codes", "Unavailable", "example", "node 3 is busy"))
	w := onlyWarning(t, run, warning.Errors)
	assert.Len(t, w.Trials, 3)
	assert.Equal(t, "operations failed: Unavailable, such as node 2 is busy", w.Fact())
}

// A trial in which the load generator lagged a little still counts, and a warning says by how much.
func TestLagWarning(t *testing.T) {
	run := runtest.OneLoad([]float64{100, 101, 99, 100, 100, 100})
	assert.Empty(t, audit.Warnings(run, nil))

	for i, fraction := range []float64{0.05, 0.12, 0.31, 0.8} {
		run.Trials[i].LagFraction = fraction
	}
	run.Trials[3].Downgrade(results.OutcomeLate, "the load generator fell behind its schedule")
	warnings := audit.Warnings(run, nil)
	require.Equal(t, []warning.Kind{warning.InvalidTrials, warning.Lag}, kindsOf(warnings))
	assert.Equal(t, stats.Estimate{Center: 0.31, Lo: 0.12, Hi: 0.31, N: 2}, warnings[1].Estimate)
}

func TestDriftIsAWarning(t *testing.T) {
	onlyWarning(t, runtest.Drifting(map[string]float64{"v01": 0.5, "v02": 0.5}, "0"), warning.Drift)
}

func TestPercentileOfAClosedLoopHasCoordinatedOmission(t *testing.T) {
	run := runtest.WithMetric(results.MetricP99, quietRun())
	run.Variants[0].Config["rate"] = "100"
	w := onlyWarning(t, run, warning.CoordinatedOmission)
	assert.Equal(t, []string{"v02"}, w.Variants)
	assert.InDelta(t, 998, w.Estimate.Center, 0, "the lowest throughput")

	run.Variants[1].Config["rate"] = "100"
	assert.Empty(t, audit.Warnings(run, nil))
}

func TestTrialsShareAWarning(t *testing.T) {
	run := quietRun()
	for i, seconds := range map[int]float64{0: 2, 1: 5, 6: 3} {
		run.Trials[i].Warnings.Add(warning.ShortWindow.New().WithEstimate(stats.Estimate{Center: seconds}))
	}
	w := onlyWarning(t, run, warning.ShortWindow)
	assert.Equal(t, "a=1, repetition 1 (and 2 other trials)", w.Subject)
	assert.Equal(t, []string{"v01", "v02"}, w.Variants)
	assert.InDelta(t, 5, w.Estimate.Center, 0, "the remedy suits the worst trial")
}

func TestReadsThatMiss(t *testing.T) {
	run := quietRun()
	run.Trials[0].Reads = results.Reads{Gets: 100, Found: 99}
	run.Trials[6].Reads = results.Reads{Gets: 100, Found: 98}
	assert.Equal(t, []string{"v02"}, onlyWarning(t, run, warning.Misses).Variants)
}

func TestOnlyAnUnprovokedLeaderChangeIsAWarning(t *testing.T) {
	run := quietRun()
	change := []results.LeaderChange{{From: 1, To: 2, Phase: results.PhaseWindow, OffsetS: 0.5}}
	run.Trials[0].LeaderChanges = change
	run.Trials[6].LeaderChanges = change
	run.Trials[6].Events = []results.Event{{OffsetS: 0.4}}
	assert.Equal(t, []string{"v01"}, onlyWarning(t, run, warning.LeaderChanged).Variants)
}

func TestControls(t *testing.T) {
	control := func(lo, hi float64) answer.Comparison {
		ratio := stats.Estimate{Center: (lo + hi) / 2, Lo: lo, Hi: hi, Confidence: stats.Confidence, N: 6}
		return answer.Comparison{Variant: "v02", Baseline: "v01", Ratio: ratio}
	}
	warnings := func(controls ...answer.Comparison) []warning.Kind {
		return kindsOf(audit.Warnings(quietRun(), controls))
	}
	wide := control(0.8, 1.2)
	assert.Empty(t, warnings(control(1.03, 1.05)), "significant, but equivalent")
	assert.Equal(t, []warning.Kind{warning.ControlInconclusive}, warnings(wide, wide))
	assert.Equal(t, []warning.Kind{warning.ControlDiffers}, warnings(wide, control(1.1, 1.2)))
}

func TestNotableFailures(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"a=1": {96}, "a=2": {95}, "a=3": {80}})
	run.Trials[0].Errors = 4
	run.Trials[1].Errors = 5
	run.Trials[2].Unfinished = 20
	want := []answer.Failures{{Variant: "v03", Share: 0.2}, {Variant: "v02", Share: 0.05}}
	assert.Equal(t, want, audit.NotableFailures(runtest.Planned(run)))

	run.Trials[2].Events = []results.Event{{Description: "kill"}}
	runtest.WithMetric(results.MetricDowntime, run)
	assert.Equal(t, want[1:], audit.NotableFailures(runtest.Planned(run)), "downtime measures the failures of a fault")
}

func TestWarningsOfAnOnlyTrial(t *testing.T) {
	warnings := warning.List{{Kind: warning.Election, Subject: "repetition 1"}, {Kind: warning.ExternalCluster}}
	assert.Equal(t, warning.List{{Kind: warning.Election}}, audit.ForOnlyTrial(warnings))
}

func TestTrialsThatDoNotCountRaiseNoDoubt(t *testing.T) {
	run := quietRun()
	run.Trials[0].Superseded = true
	run.Trials[0].LagFraction = 0.5
	run.Trials[1].Kind = results.TrialProfile
	run.Trials[1].Warnings.Add(warning.Election.New())
	for i := range 2 {
		run.Trials[i].LeaderChanges = []results.LeaderChange{{From: 1, To: 2, Phase: results.PhaseWindow}}
	}
	assert.Empty(t, audit.Warnings(run, nil))
}
