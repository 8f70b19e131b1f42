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

// The new build fills its buffer in 3 s, and is 20% slower from then on. After its first pilot, the
// machine gets so busy that this takes longer than any trial, in which the build then looks much faster.
func TestNoAdviceRestsOnAFillingBuffer(t *testing.T) {
	machine := func(time.Duration) float64 {
		if current.starts > 2 { // one pilot of each build
			return 2.2
		}
		return 1
	}
	truth := groundTruth{
		Throughput: 100, Deterministic: true, Defers: "build=new", Backlog: 1000, Cold: bothBuilds, ColdSlowdown: machine,
	}
	const doubt = `build=new was up to 5.0x as fast in its first 3.5 s .* Run longer trials .* --warmup 25s --slices off`
	for _, c := range someInShortMode([]struct {
		flags, report string
		code          int
	}{
		{report: `=> Inconclusive: ` + doubt},
		{flags: " --warmup 7s", report: `=> Inconclusive: ` + doubt},
		{flags: " --sustain 4s", report: `=> Inconclusive: ` + doubt},
		{flags: " --max-regression 5% --repetitions 4 --sustain 0", report: `=> INCONCLUSIVE: .*` + doubt, code: 4},
	}) {
		o := runCommand(t, truth, 1, twoBuilds+c.flags)
		assert.Regexp(t, c.report, o.report())
		assert.NotContains(t, o.report(), "omit it", "the remedies must agree")
		assert.Equal(t, c.code, o.code, c.flags)
	}
}

// A gain of a build that defers work is advised once the suggested warm-up, or a sustained check, has
// outlasted that.
func TestLongerTrialsSettleTheDoubt(t *testing.T) {
	truth := groundTruth{Throughput: 100, Deterministic: true, Defers: "build=new", Wear: step(1200, 0.25, 0.8)}
	for _, c := range someInShortMode([]struct{ flags, report string }{
		{flags: " --sustain 50s", report: `=> Use build=new: .*\+25%`},
		{report: `=> Inconclusive: .* --warmup 21s --slices off`},
		{flags: " --warmup 21s --slices off", report: `=> Use build=new: .*\+25%`},
		{flags: " --max-regression 5% --repetitions 4", report: `=> PASSED`},
	}) {
		assert.Regexp(t, c.report, runCommand(t, truth, 1, twoBuilds+c.flags).report())
	}
}

// A backlog that the preload has filled shows no slowdown, but still flatters time slices.
func TestFullBacklogIsNotInterleaved(t *testing.T) {
	truth := groundTruth{Throughput: 100, Deterministic: true, Defers: "build=new", Backlog: 100}
	o := runCommand(t, truth, 1, twoBuilds+" --set keys=300")
	assert.Regexp(t, `=> Keep build=old: build=new lowers throughput \(-20%.* ops/s in time slices but`, o.report())
}

// A machine that changes its speed while a pilot tries time slices is no reason to give them up,
// whether the change lasts or not.
func TestDriftKeepsTheSlices(t *testing.T) {
	for _, factor := range []float64{0.5, 3} {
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

// A store that never starts is not tried with every variant.
func TestBrokenStoreIsGivenUp(t *testing.T) {
	o := runCommand(t, groundTruth{FailsToStart: bothBuilds}, 1, "quick --set op=put --vary clients=1,2,3,4,5")
	assert.Equal(t, 1, o.code)
	assert.Regexp(t, "every variant has failed: .*it broke", o.stderr)
	assert.Equal(t, 3, current.starts)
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
