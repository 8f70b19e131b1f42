package analysis_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
)

// A variant has not failed because of one failed trial, or of several that are not consecutive.
func TestFailedVariants(t *testing.T) {
	outcomes := map[rune]results.Outcome{'v': results.OutcomeOK, 'i': results.OutcomeInvalid, 'x': results.OutcomeFailed}
	for trials, want := range map[string]bool{
		"": false, "v": false, "i": false, "vxvxv": false, "xv": false, "vx": false, "xixix": false,
		"x": true, "xx": true, "vvxx": true,
	} {
		run := &results.Run{}
		for _, letter := range trials {
			run.Trials = append(run.Trials, results.Trial{
				Variant: "v01", Kind: results.TrialMeasured, Outcome: outcomes[letter], Problem: string(letter),
			})
		}
		problem, failed := run.FailedVariants()["v01"]
		assert.Equal(t, want, failed, trials)
		assert.Equal(t, want, problem == "x", trials)
	}
}

// A variant that fails in some repetitions keeps the results of the others, with a warning.
func TestOneFailedTrial(t *testing.T) {
	run := runtest.Of(runtest.Throughputs{"clients=1": runtest.Quiet, "clients=2": runtest.Quiet})
	bad := &run.Trials[2]
	bad.Downgrade(results.OutcomeFailed, "1 operation got no response")

	v := analysis.Summarize(run).Variants[0]
	assert.False(t, v.Failed)
	assert.Equal(t, len(runtest.Quiet)-1, v.Trials)
	assert.Equal(t, len(runtest.Quiet)-1, v.Metrics["ops/s"].N)
	assert.InDelta(t, 1000.4, v.Metrics["ops/s"].Center, 0.01)
	assert.Equal(t, []*results.Trial{bad}, run.InvalidTrials())
	assert.Equal(t, []results.WarningKind{results.WarnTrialFailed}, warningKinds(run))

	// After the run gives up on a variant, the variant keeps its earlier results.
	const problem = "no operation was acknowledged"
	for _, trial := range runtest.TrialsOf(run, "v01")[3:] {
		trial.Downgrade(results.OutcomeFailed, problem)
	}
	v = analysis.Summarize(run).Variants[0]
	assert.True(t, v.Failed)
	assert.Equal(t, problem, v.Error)
	assert.Equal(t, 2, v.Trials)
	assert.NotZero(t, v.Metrics["ops/s"].Center)
	assert.Empty(t, run.InvalidTrials(), "the trials of a failed variant are not listed as invalid")
}

// There is no advice if a follower may not keep up, unless that was an exception.
func TestFollowerInDoubt(t *testing.T) {
	kinds := map[int]analysis.ResultKind{1: analysis.UseGood, len(runtest.Quiet): analysis.Inconclusive}
	for affected, want := range kinds {
		run := runtest.Comparison(runtest.Throughputs{"a=1": runtest.Quiet, "a=2": runtest.Scaled(2, runtest.Quiet)})
		for _, trial := range runtest.TrialsOf(run, "v02")[:affected] {
			trial.Warnings.Add(results.WarnFollowerBehind.New("node", 3, "lag", "500 ms"))
		}
		assert.Equal(t, want, analysis.Summarize(run).Results[0].Kind)
	}
}

// A window can end before a follower has received its snapshot, or has returned from a fault.
func TestUnfinishedCatchUp(t *testing.T) {
	for _, tt := range []struct {
		warning  results.WarningKind
		censored []string
		want     analysis.ResultKind
	}{
		{warning: results.WarnFollowerStalled, want: analysis.Inconclusive},
		{warning: results.WarnNotCaughtUp, censored: []string{results.MetricJoinKeys}, want: analysis.Inconclusive},
		{warning: results.WarnNotCaughtUp, censored: []string{results.MetricCatchUp}, want: analysis.UseGood},
	} {
		run := runtest.Comparison(runtest.Throughputs{"a=1": runtest.Quiet, "a=2": runtest.Scaled(2, runtest.Quiet)})
		for _, trial := range runtest.TrialsOf(run, "v02") {
			trial.Warnings.Add(tt.warning.New())
			trial.CensoredMetrics = tt.censored
		}
		assert.Equal(t, tt.want, analysis.Summarize(run).Results[0].Kind, "%+v", tt)
	}
}

// A variant whose follower may not keep up does not win because all others have failed.
func TestOnlyWorkingVariantIsInDoubt(t *testing.T) {
	for _, survivor := range []string{"v01", "v02"} {
		run := runtest.Comparison(runtest.Throughputs{"a=1": runtest.Quiet, "a=2": runtest.Quiet, "a=3": runtest.Quiet})
		for i := range run.Trials {
			if trial := &run.Trials[i]; trial.Variant == survivor {
				trial.Warnings.Add(results.WarnFollowerBehind.New())
			} else {
				trial.Downgrade(results.OutcomeFailed, "node 3 was behind")
			}
		}
		assert.Equal(t, analysis.Inconclusive, analysis.Summarize(run).Results[0].Kind, survivor)
	}
}

// Percentiles match those of a sorted list that has the failed operations at its end.
func TestPercentilesIncludeFailedOperations(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		succeeded := rapid.SliceOfN(rapid.Int64Range(1, int64(time.Second)), 1, 400).Draw(t, "succeeded")
		failed := rapid.IntRange(0, 400).Draw(t, "failed")
		h := load.NewHistogram()
		for _, ns := range succeeded {
			h.Record(time.Duration(ns), 1)
		}
		l := results.NewLatency(h, uint64(failed))

		all := slices.Concat(succeeded, slices.Repeat([]int64{results.FailedLatencyNs}, failed))
		slices.Sort(all)
		for permille, got := range map[int]int64{500: l.P50Ns, 900: l.P90Ns, 990: l.P99Ns, 999: l.P999Ns, 1000: l.MaxNs} {
			rank := (permille*len(all) + 999) / 1000 // rounded up
			want := all[rank-1]
			require.GreaterOrEqual(t, got, want, "quantile %d/1000", permille)
			require.LessOrEqual(t, got, min(want+want/1000, results.FailedLatencyNs), "quantile %d/1000", permille)
		}
		require.EqualValues(t, len(succeeded), l.Count, "the count excludes failed operations")
		require.LessOrEqual(t, l.MeanNs, 1.001*float64(time.Second), "the mean excludes failed operations")
	})
	assert.Equal(t, results.FailedLatencyNs, results.NewLatency(load.NewHistogram(), 7).P50Ns, "no operation succeeded")
}

// A variant with an error rate above 1% is not recommended, however fast its other operations are.
func TestErrorRateExcludesVariant(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"a=1": runtest.Quiet, "a=2": runtest.Scaled(1.5, runtest.Quiet)})
	for _, trial := range runtest.TrialsOf(run, "v02") {
		trial.Errors = trial.Operations / 30
	}
	result := firstResult(run)
	assert.Equal(t, analysis.KeepBaseline, result.Kind)
	require.True(t, result.Comparisons[0].Fails())
	assert.Equal(t, analysis.ProblemErrorRate, result.Comparisons[0].Problem.Kind)
	assert.InDelta(t, 0.032, result.Comparisons[0].Problem.ErrorRate, 0.001)
}
