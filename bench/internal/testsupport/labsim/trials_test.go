package labsim

import (
	"cmp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/internal/testutil"
)

// record runs a command that must succeed, and returns its record.
func record(t *testing.T, truth groundTruth, args string) *results.Run {
	t.Helper()
	o := runCommand(t, truth, 1, args)
	require.Zero(t, o.code, o.stderr+o.stdout)
	run, err := rundir.Read("profiles/latest")
	require.NoError(t, err)
	require.NotEmpty(t, run.Trials)
	return run
}

// A put takes a sixth of the window, so a slice that was cut to fit would measure a draining queue.
// That would add 13% to 21%, where the shortest permitted slice adds 3%.
func TestSlicedAndWholeTrialsAgree(t *testing.T) {
	testutil.SkipIfShort(t)
	const args = "--clients 16 --vary build=old,new --repetitions 1 --duration 1920ms --warmup 1s --slices "
	truth := groundTruth{Throughput: 150, Deterministic: true, MaxExtraTurns: 4}
	for _, slices := range []string{"auto", "long", "off"} {
		run := record(t, truth, args+slices)
		assert.Equal(t, slices != "off", run.Experiment.Interleaved)
		for _, trial := range run.Trials {
			assert.Equal(t, slices == "auto", trial.ShortSlices != nil)
			assert.InEpsilon(t, 50, trial.OpsPerS, 0.04, "slices=%s", slices)
		}
	}
}

// A store that is slow for its first 80 MiB is measured after that, unless the user fixes the warm-up.
func TestHeapsAreWarm(t *testing.T) {
	testutil.SkipIfShort(t)
	const args = "--clients 1 --keys 1 --value-size 4MiB --duration 400ms --repetitions 1 "
	truth := groundTruth{Throughput: 25, Deterministic: true, ColdOperations: 20}
	for flags, want := range map[string]float64{
		"":                                  25,
		"--vary build=old,new":              25,
		"--vary build=old,new --slices off": 25,
		"--warmup 300ms":                    12.5,
	} {
		for _, trial := range record(t, truth, args+flags).Trials {
			assert.InEpsilon(t, want, trial.OpsPerS, 0.01, flags)
		}
	}
}

// Both builds of a gate get the same warm-up and window, although one of them is slow after each start.
// The gate starts no other clusters.
func TestBuildsOfAGateGetTheSameDurations(t *testing.T) {
	truth := groundTruth{Throughput: 100, Deterministic: true, Cold: "build=new", ColdSlowdown: slowFor(time.Second/5, 2)}
	run := record(t, truth, twoBuilds+" --max-regression 5% --repetitions 4 --slices off")
	assert.Len(t, current.stores, 2*4)
	loadS := map[int]float64{} // of the first trial of each repetition
	for _, trial := range run.Trials {
		loadS[trial.Repetition] = cmp.Or(loadS[trial.Repetition], trial.LoadS)
		assert.InDelta(t, 1, trial.WindowS, 1e-9)
		assert.InDelta(t, loadS[trial.Repetition], trial.LoadS, 1e-9)
	}
}

// Another store gives all variants of its run whole trials of a minimum length, unless the user sets it.
func TestTrialsOfOtherStores(t *testing.T) {
	testutil.SkipIfShort(t)
	const args = "--clients 4 --vary target=sim,other "
	truth := groundTruth{Throughput: 100, Deterministic: true}
	for flags, want := range map[string]struct{ warmupS, windowS float64 }{
		"":                 {warmupS: 1, windowS: 2},
		"--warmup 100ms":   {warmupS: 0.1, windowS: 2},
		"--duration 500ms": {warmupS: 1, windowS: 0.5},
	} {
		run := record(t, truth, args+flags)
		assert.False(t, run.Experiment.Interleaved)
		assert.Equal(t, 4, run.Experiment.Repetitions)
		for _, trial := range run.Trials {
			assert.InDelta(t, want.windowS, trial.WindowS, 1e-9, flags)
			assert.InDelta(t, want.warmupS, trial.LoadS-trial.WindowS, 1e-9, flags)
		}
	}
	assert.Contains(t, runCommand(t, truth, 1, args+"--slices long").stderr, "target=other always runs without pause")
}
