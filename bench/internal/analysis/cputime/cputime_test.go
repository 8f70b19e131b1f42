package cputime_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/cputime"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/internal/xslices"
)

// profiled returns a trial of 1,000 small operations, in which the leader took 1,000 samples of 1 ms each.
func profiled(id string, functions ...results.ProfileFunction) results.Trial {
	t := results.Trial{
		Variant:    id,
		Kind:       results.TrialProfile,
		Outcome:    results.OutcomeOK,
		LoadResult: results.LoadResult{OpsPerS: 1000, BytesPerS: 256_000},
	}
	t.LeaderProfile = &results.CPUProfile{DurationS: 1, CPUS: 1, Samples: 1000, Functions: functions}
	return t
}

// summarize compares the first two eligible variants, whose measured trials have the given metrics.
func summarize(metrics map[string]stats.Estimate, trials ...results.Trial) *answer.Profiles {
	run := &results.Run{Trials: trials}
	var summary answer.Summary
	var ids []string
	for _, t := range trials {
		v := results.Variant{ID: t.Variant}
		run.Variants = append(run.Variants, v)
		summary.Variants = append(summary.Variants, answer.VariantSummary{Variant: v, Trials: 1, Metrics: metrics})
		ids = append(ids, v.ID)
	}
	return cputime.Summarize(run, &summary, func(isEligible func(string) bool) []string {
		eligible := xslices.Filter(ids, isEligible)
		return eligible[:min(2, len(eligible))]
	})
}

func TestProfileDividesTheMeasuredTime(t *testing.T) {
	trial := profiled("v01",
		results.ProfileFunction{Name: "encode", Flat: 250, Cumulative: 250},
		results.ProfileFunction{Name: "rare", Flat: answer.MinSamples - 1, Cumulative: answer.MinSamples - 1},
		results.ProfileFunction{Name: "send", Flat: 500, Cumulative: 750},
		results.ProfileFunction{Name: "wrapper", Cumulative: 750, Wrapper: true},
	)
	leader := summarize(map[string]stats.Estimate{results.MetricLeaderCPU: {Center: 4000}}, trial).Leaders[0]
	encode := answer.CPUShare{Name: "encode", Share: 0.25, CPUNs: 1000}
	assert.Equal(t, []answer.CPUShare{{Name: "send", Share: 0.5, CPUNs: 2000}, encode}, leader.Flat)
	assert.Equal(t, []answer.CPUShare{{Name: "send", Share: 0.75, CPUNs: 3000}, encode}, leader.Cumulative)
}

func TestLargeValuesAreCountedPerMB(t *testing.T) {
	small := summarize(nil, profiled("v01"))
	assert.Equal(t, results.PerOperation, small.Unit)
	assert.InDelta(t, 1e6, small.Leaders[0].CPUNs, 1e-3)

	trial := profiled("v01")
	trial.BytesPerS = 100e6
	large := summarize(nil, trial)
	assert.Equal(t, results.PerMB, large.Unit)
	assert.InDelta(t, 10e6, large.Leaders[0].CPUNs, 1e-3)
}

func TestChangeHasOnlyFunctionsThatExceedTheNoise(t *testing.T) {
	before := profiled("v01",
		results.ProfileFunction{Name: "noisy", Cumulative: 100},
		results.ProfileFunction{Name: "grown", Cumulative: 100},
		results.ProfileFunction{Name: "gone", Cumulative: 300},
	)
	after := profiled("v02",
		results.ProfileFunction{Name: "noisy", Cumulative: 140},
		results.ProfileFunction{Name: "grown", Cumulative: 160},
		results.ProfileFunction{Name: "wrapper", Cumulative: 160, Wrapper: true},
	)
	change := summarize(nil, before, after).Change
	require.NotNil(t, change)
	assert.Equal(t, []answer.CPUChange{
		{Name: "gone", BaselineNs: 300e3, ExceedsNoise: true},
		{Name: "grown", BaselineNs: 100e3, VariantNs: 160e3, ExceedsNoise: true},
	}, change.Functions)
}

func TestSameSamplesForTwiceTheWorkAreHalfTheCost(t *testing.T) {
	send := results.ProfileFunction{Name: "send", Cumulative: 500}
	faster := profiled("v02", send)
	faster.OpsPerS *= 2
	want := []answer.CPUChange{{Name: "send", BaselineNs: 500e3, VariantNs: 250e3, ExceedsNoise: true}}
	assert.Equal(t, want, summarize(nil, profiled("v01", send), faster).Change.Functions)
}

func TestSharedProcessIsNotComparedWithALeader(t *testing.T) {
	shared := profiled("v02")
	shared.LeaderProfile.Shared = true
	assert.Nil(t, summarize(nil, profiled("v01"), shared).Change)
}

func TestMissingProfile(t *testing.T) {
	assert.Nil(t, summarize(nil), "no profile was tried")

	trial := profiled("v01")
	trial.LeaderProfile = nil
	trial.NoLeaderProfile = "the leader changed"
	assert.Equal(t, []answer.MissingProfile{{Variant: "v01", Reason: "the leader changed"}}, summarize(nil, trial).Missing)
}

func TestLeaderCoresAreTheMeanOfTheKnownValidTrials(t *testing.T) {
	trial := func(outcome results.Outcome, cpuS float64) results.Trial {
		return results.Trial{
			Variant:    "v01",
			Kind:       results.TrialMeasured,
			Outcome:    outcome,
			LoadResult: results.LoadResult{WindowS: 2},
			NodeResult: results.NodeResult{Processes: map[string]results.Process{"node1": {CPUS: cpuS}}},
		}
	}
	valid := []results.Trial{trial(results.OutcomeOK, 1), trial(results.OutcomeOK, 3)}
	others := []results.Trial{trial(results.OutcomeOK, 0), trial(results.OutcomeInvalid, 9)}
	assert.InDelta(t, 1, cputime.LeaderCores(&results.Run{Trials: slices.Concat(valid, others)}, "v01"), 1e-9)
	assert.Zero(t, cputime.LeaderCores(&results.Run{Trials: others}, "v01"))
}

// The same run must always give the same report.
func TestTopTenBreakTiesByName(t *testing.T) {
	var functions []results.ProfileFunction
	for _, name := range "tsrqponmlkjihgfedcba" {
		functions = append(functions, results.ProfileFunction{Name: string(name), Flat: 50})
	}
	var names []string
	for _, share := range summarize(nil, profiled("v01", functions...)).Leaders[0].Flat {
		names = append(names, share.Name)
	}
	assert.Equal(t, []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j"}, names)
}
