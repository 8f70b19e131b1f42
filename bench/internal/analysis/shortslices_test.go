package analysis_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
)

// Two repetitions in short slices are enough for all three verdicts, although the machine's speed
// doubles between them. In long slices they give no interval.
func TestVerdictsFromShortSlices(t *testing.T) {
	variants := []results.Variant{
		runtest.Baseline("base", "chunk-size=1MiB"),
		runtest.WithRole(results.RoleAA, runtest.Variant("aa", "chunk-size=1MiB")),
		runtest.Variant("slow", "chunk-size=4KiB"),
		runtest.Variant("same", "chunk-size=256KiB"),
		runtest.Variant("noisy", "chunk-size=4MiB"),
	}
	run := runtest.New(variants, runtest.Throughputs{
		"base":  {1005, 1990},
		"aa":    {995, 2010},
		"slow":  {800, 1610},
		"same":  {1000, 1980},
		"noisy": {1100, 1800},
	})
	run.Experiment.Repetitions = 2
	for _, c := range runtest.FirstResult(run).Comparisons() {
		assert.False(t, c.Ratio.HasInterval(), c.Variant)
	}

	for i := range run.Trials {
		trial := &run.Trials[i]
		trial.ShortSlices = &results.ShortSlices{Group: trial.Repetition, Count: 20, LogVariance: 1e-4}
		if trial.Variant == "noisy" {
			trial.ShortSlices.LogVariance = 1e-2
		}
	}
	result := runtest.FirstResult(run)
	require.Equal(t, stats.Confidence, result.Confidence)
	verdicts := map[string]stats.Verdict{}
	for _, c := range append(result.Comparisons(), runtest.Summarize(run).Controls...) {
		verdicts[c.Variant] = c.Verdict
	}
	assert.Equal(t, map[string]stats.Verdict{
		"aa":    stats.Equivalent,
		"slow":  stats.Worse,
		"same":  stats.Equivalent,
		"noisy": stats.Inconclusive,
	}, verdicts)
	assert.InEpsilon(t, 0.8, result.Row("slow").Comparison.Ratio.Center, 0.01)
}

// A variant that never shared a group with its baseline is still compared with it.
func TestShortSlicesInSplitGroups(t *testing.T) {
	variants := []results.Variant{
		runtest.Baseline("base", "codec=proto"),
		runtest.Variant("apart", "codec=zero-copy"),
	}
	run := runtest.New(variants, runtest.Throughputs{"base": {1000, 1010, 990, 1005}, "apart": {500, 510, 490, 500}})
	run.Experiment.Repetitions = 4
	for i := range run.Trials {
		run.Trials[i].ShortSlices = &results.ShortSlices{Group: i + 1, Count: 20, LogVariance: 1e-4}
	}
	apart := runtest.FirstResult(run).Row("apart").Comparison
	require.Equal(t, stats.Worse, apart.Verdict)
	assert.InEpsilon(t, 0.5, apart.Ratio.Center, 0.01)
}
