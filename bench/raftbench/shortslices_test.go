package raftbench

import (
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/internal/testutil"
)

const shortSlicesExperiment = `name: short
fixed: {topology: multi-process, nodes: 1, clients: 4, keys: 100}
vary: {packing: [packed, entry]}
baseline: {packing: packed}
measure: {warmup: 50ms, duration: 1s, repetitions: 2, profile-duration: 0s}
`

// Two repetitions in short slices give a confidence interval, latencies and verified writes.
func TestShortSlices(t *testing.T) {
	testutil.SkipIfShort(t)
	dir := newRunPath(t)
	file := experimentFile(t, shortSlicesExperiment)
	code, stdout, stderr := raftbench(t.Context(), "run", file, "--out", dir, useBuiltServer())
	require.Equal(t, exitDone, code, stderr)
	assert.NotContains(t, unwrap(stdout), "at least 4")

	run := readRun(t, dir)
	require.Len(t, run.Trials, 6)
	var logRatioSum float64
	for _, trial := range run.Trials {
		require.NotNil(t, trial.ShortSlices, trial.Problem)
		assert.Equal(t, trial.Repetition, trial.ShortSlices.Group)
		assert.Greater(t, trial.ShortSlices.Count, len(trial.Series))
		assert.Len(t, trial.Series, 2, "the long slices")
		assert.Positive(t, trial.Response[results.AllOperations].P50Ns)
		assert.Positive(t, trial.VerifiedKeys)
		logRatioSum += math.Log(trial.OpsPerS * trial.WindowS / float64(trial.Operations))
	}
	assert.InDelta(t, 0, logRatioSum, 1e-6, "the level of throughput must come from the long slices")
	assert.True(t, runtest.FirstResult(run).Comparisons()[0].Ratio.HasInterval())
	requireNoProcesses(t)
}
