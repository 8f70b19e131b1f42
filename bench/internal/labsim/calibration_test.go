package labsim

import (
	"math"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// If both builds defer work, both get the longer warm-up.
func TestVariantsThatDeferWorkAreTreatedAlike(t *testing.T) {
	for _, want := range []float64{1, 0.95} {
		o := runCommand(t, groundTruth{
			Throughput: 100, Deterministic: true, Defers: bothBuilds, Backlog: 105,
			Effects: map[string]float64{"build=new": math.Log(want)},
		}, 1, twoBuilds)
		assert.InDelta(t, want, o.results[0].Results[0].Comparisons[0].Ratio.Center, 0.015, o.stdout)
	}
}

// A backlog that fills too quickly to show as a slowdown still flatters time slices.
func TestSmallBacklogIsNotInterleaved(t *testing.T) {
	o := runCommand(t, groundTruth{Throughput: 100, Deterministic: true, Defers: "build=new", Backlog: 25}, 1, twoBuilds)
	assert.Regexp(t, `=> Keep build=old: build=new lowers throughput \(-20%.* ops/s in time slices but`, o.report())
}

// A machine that changes its speed while a pilot tries time slices is no reason to give them up,
// whether the change lasts or not.
func TestDriftKeepsTheSlices(t *testing.T) {
	for _, factor := range []float64{0.5, 2} {
		for _, until := range []time.Duration{12 * time.Second, time.Hour} {
			machine := func(age time.Duration) float64 {
				if age > 8200*time.Millisecond && age < until {
					return factor
				}
				return 1
			}
			truth := groundTruth{Throughput: 100, Deterministic: true, Cold: "build=new", ColdSlowdown: machine}
			o := runCommand(t, truth, 1, oneBuild)
			assert.Len(t, current.stores, 1+4*2, "the pilot settles it")
			assert.NotContains(t, o.report(), "without interleaving")
		}
	}
}

// A start that fails once is reported, whether it is that of a pilot or of a trial, and the variants
// are still calibrated.
func TestFailedStartIsReported(t *testing.T) {
	truth := groundTruth{Throughput: 100, Deterministic: true, Defers: "build=new", Backlog: 100}
	for truth.FailedStart = 1; truth.FailedStart <= 4; truth.FailedStart++ { // three pilots, and a trial
		o := runCommand(t, truth, 1, twoBuilds)
		assert.Regexp(t, "the trial failed: target sim: it broke", o.report())
		assert.InDelta(t, 0.8, o.results[0].Results[0].Comparisons[0].Ratio.Center, 0.015, o.stdout)
	}
}

func TestInterruptedCalibrationKeepsItsFailures(t *testing.T) {
	t.Chdir(t.TempDir())
	truth := groundTruth{Throughput: 100, FailedStart: 1}
	o := runIn(t, truth, 5*time.Second, "raftbench run --out run --set target=sim "+twoBuilds)
	assert.Equal(t, 130, o.code)
	record, err := os.ReadFile("run/run.json")
	require.NoError(t, err)
	assert.Contains(t, string(record), "it broke")
}
