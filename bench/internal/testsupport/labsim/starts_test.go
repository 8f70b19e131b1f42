package labsim

import (
	"math"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

// A start that fails once is reported, and the variants are still compared.
func TestFailedStartIsReported(t *testing.T) {
	testutil.SkipIfShort(t)
	truth := groundTruth{Throughput: 100, Deterministic: true, Effects: map[string]float64{"build=new": math.Log(0.8)}}
	for truth.FailedStart = 1; truth.FailedStart <= 3; truth.FailedStart++ { // both builds, and the A/A control
		o := runCommand(t, truth, 1, twoBuilds)
		assert.Regexp(t, "the trial failed: target sim: it broke", o.report())
		assert.InDelta(t, 0.8, o.results[0].Results[0].Comparisons()[0].Ratio.Center, 0.015, o.stdout)
	}
}

// A store that never starts is not tried with every variant.
func TestBrokenStoreIsGivenUp(t *testing.T) {
	o := runCommand(t, groundTruth{FailsToStart: "build=old"}, 1, "quick --set op=put --vary clients=1,2,3,4,5")
	assert.Equal(t, 1, o.code)
	assert.Regexp(t, "3 consecutive trials failed to start; .*it broke", o.stderr)
	assert.Equal(t, 3, current.starts)
}

// The user learns of a failed start in the first repetition, and an interrupt leaves it on record.
func TestInterruptedRunKeepsItsFailures(t *testing.T) {
	t.Chdir(t.TempDir())
	truth := groundTruth{Throughput: 100, FailedStart: 1}
	o := runIn(t, truth, 8*time.Second, "raftbench run --out run --seed 1 --set target=sim "+twoBuilds)
	assert.Equal(t, 130, o.code)
	assert.Contains(t, o.stderr, "repetition 1 failed: target sim: it broke")
	record, err := os.ReadFile("run/run.json")
	require.NoError(t, err)
	assert.Contains(t, string(record), "it broke")
}
