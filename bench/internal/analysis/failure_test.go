package analysis_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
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

	v := runtest.Summarize(run).Variants[0]
	assert.False(t, v.Failed)
	assert.Equal(t, len(runtest.Quiet)-1, v.Trials)
	assert.Equal(t, len(runtest.Quiet)-1, v.Metrics["ops/s"].N)
	assert.InDelta(t, 1000.4, v.Metrics["ops/s"].Center, 0.01)
	assert.Equal(t, []*results.Trial{bad}, run.InvalidTrials())
	assert.Equal(t, []warning.Kind{warning.TrialFailed}, warningKinds(run))

	// After the run gives up on a variant, the variant keeps its earlier results.
	const problem = "no operation was acknowledged"
	for _, trial := range runtest.TrialsOf(run, "v01")[3:] {
		trial.Downgrade(results.OutcomeFailed, problem)
	}
	v = runtest.Summarize(run).Variants[0]
	assert.True(t, v.Failed)
	assert.Equal(t, problem, v.Error)
	assert.Equal(t, 2, v.Trials)
	assert.NotZero(t, v.Metrics["ops/s"].Center)
	assert.Empty(t, run.InvalidTrials(), "the trials of a failed variant are not listed as invalid")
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
