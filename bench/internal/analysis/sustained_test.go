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

// withControl returns a run of a baseline, a variant and an A/A control with the given throughputs.
func withControl(baseline, variant, control []float64) *results.Run {
	return runtest.New([]results.Variant{
		runtest.Baseline("v01", "a=1"),
		runtest.Variant("v02", "a=2", "v01"),
		runtest.WithRole(results.RoleAA, runtest.Variant("v03", "a=1", "v01")),
	}, runtest.Throughputs{"v01": baseline, "v02": variant, "v03": control})
}

// addSustained adds a sustained trial whose throughput alternates around its mean by a fraction.
func addSustained(run *results.Run, id string, opsPerS, wobble float64) *results.Trial {
	t := runtest.Trial(id, 0, opsPerS)
	t.Kind = results.TrialSustained
	t.LoadS = 20
	t.WindowS = 10
	for second := range 20 {
		sign := float64(1 - second%2*2)
		point := results.TimelinePoint{EndS: float64(second + 1), OpsPerS: opsPerS * (1 + sign*wobble)}
		t.Timeline = append(t.Timeline, point)
	}
	run.Sustained = append(run.Sustained, id)
	run.Trials = append(run.Trials, t)
	return &run.Trials[len(run.Trials)-1]
}

func TestSustainedCheck(t *testing.T) {
	quiet := []float64{100, 101, 99, 100}
	for _, c := range []struct {
		name             string
		short, sustained float64 // the variant's speedups
		wobble           float64
		edit             func(baseline, variant *results.Trial)
		outcome          analysis.SustainedOutcome
		kind             analysis.ResultKind
	}{
		{name: "the same gain", short: 1.5, sustained: 1.5, outcome: analysis.Held, kind: analysis.UseBest},
		{name: "a smaller gain", short: 3, sustained: 1.2, outcome: analysis.Held, kind: analysis.UseBest},
		{name: "no gain", short: 1.5, sustained: 1, outcome: analysis.Contradicted, kind: analysis.Inconclusive},
		{name: "noise", short: 1.5, sustained: 1, wobble: 0.1, outcome: analysis.TooSmallToCheck, kind: analysis.UseBest},
		{
			name: "a loss despite noise", short: 2, sustained: 0.5, wobble: 0.1,
			outcome: analysis.Contradicted, kind: analysis.Inconclusive,
		},
		{name: "the same loss", short: 0.5, sustained: 0.5, outcome: analysis.Held, kind: analysis.KeepBaseline},
		{name: "a late gain", short: 0.5, sustained: 1.5, outcome: analysis.Contradicted, kind: analysis.Inconclusive},
		{
			name: "errors", short: 1.5, sustained: 1.5, outcome: analysis.Contradicted, kind: analysis.Inconclusive,
			edit: func(_, variant *results.Trial) { runtest.SetErrors(variant, 900, 100) },
		},
		{
			name: "lost writes", short: 1.5, sustained: 1.5, outcome: analysis.Contradicted, kind: analysis.Inconclusive,
			edit: func(_, variant *results.Trial) {
				variant.Violations = []string{"a write was lost"}
				variant.Downgrade(results.OutcomeInvalid, "a write was lost")
			},
		},
		{
			name: "late stalls", short: 1.5, sustained: 0.7, outcome: analysis.Contradicted, kind: analysis.Inconclusive,
			edit: func(_, variant *results.Trial) {
				for i := 10; i < 20; i += 2 {
					variant.Timeline[i].OpsPerS = 1
				}
			},
		},
		{
			name: "a kept failure", short: 0.5, sustained: 0.5, outcome: analysis.Contradicted, kind: analysis.Inconclusive,
			edit: func(baseline, _ *results.Trial) { baseline.Downgrade(results.OutcomeFailed, "it exited") },
		},
		{
			name: "a failed start", short: 1.5, sustained: 1.5, outcome: analysis.NotChecked, kind: analysis.UseBest,
			edit: func(_, variant *results.Trial) {
				variant.Downgrade(results.OutcomeFailed, "the port is in use")
				variant.Timeline = nil
			},
		},
		{
			name: "a failed baseline", short: 1.5, sustained: 1.5, outcome: analysis.NotChecked, kind: analysis.UseBest,
			edit: func(baseline, _ *results.Trial) { baseline.Downgrade(results.OutcomeFailed, "it exited") },
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			run := withControl(quiet, runtest.Scaled(c.short, quiet), quiet)
			assert.Equal(t, []string{"v01", "v02"}, analysis.ToSustain(new(analysis.Summarize(run))))
			addSustained(run, "v01", 100, c.wobble)
			addSustained(run, "v02", 100*c.sustained, c.wobble)
			if c.edit != nil {
				c.edit(run.SustainedTrial("v01"), run.SustainedTrial("v02"))
			}

			summary := analysis.Summarize(run)
			require.Len(t, summary.Sustained, 1)
			assert.Equal(t, c.outcome, summary.Sustained[0].Outcome)
			assert.Equal(t, c.name == "a smaller gain", summary.Sustained[0].Revises())
			assert.Equal(t, c.kind, summary.Results[0].Kind)
		})
	}
}

// Two clusters that err in opposite directions have a steady mean, and so a narrow interval.
func TestControlFarFromEquivalentGivesNoAdvice(t *testing.T) {
	baseline := []float64{150, 67, 150, 67}
	control := []float64{67, 150, 67, 150}
	result := analysis.Summarize(withControl(baseline, []float64{130, 131, 129, 130}, control)).Results[0]
	assert.Equal(t, analysis.Inconclusive, result.Kind)
	assert.Equal(t, results.WarnControlFar, result.Warning().Kind)
	assert.Equal(t, "v01", result.Best)

	result = analysis.Summarize(withControl(baseline, []float64{1300, 1310, 1290, 1300}, control)).Results[0]
	assert.Equal(t, analysis.UseBest, result.Kind, "the gain exceeds anything that the control allows")
}

func TestEquivalentControlIsNoWarning(t *testing.T) {
	baseline := []float64{100, 101, 99, 100}
	summary := analysis.Summarize(withControl(baseline, baseline, []float64{100.2, 101.21, 99.2, 100.21}))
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

// A neighbor that takes half of the CPU time during one trial explains its loss, unless the store sleeps.
func TestSustainedCheckAllowsForBackgroundLoad(t *testing.T) {
	byCores := map[float64]analysis.SustainedOutcome{2: analysis.TooSmallToCheck, 0.1: analysis.Contradicted}
	for cores, want := range byCores {
		quiet := []float64{100, 101, 99, 100}
		run := withControl(quiet, runtest.Scaled(1.2, quiet), quiet)
		run.Environment.Cores = 2
		for i := range run.Trials {
			run.Trials[i].WindowS = 1
			run.Trials[i].Processes = map[string]results.Process{"node1": {CPUS: cores}}
		}
		addSustained(run, "v01", 100, 0)
		addSustained(run, "v02", 58, 0).BackgroundCPU = 0.5
		assert.Equal(t, want, analysis.Summarize(run).Sustained[0].Outcome)
	}
}
