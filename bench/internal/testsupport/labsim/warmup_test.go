package labsim

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/internal/testutil"
)

// slowFor returns a ColdSlowdown for a store that is slower by a constant factor for d after its
// start.
func slowFor(d time.Duration, factor float64) func(time.Duration) float64 {
	return func(age time.Duration) float64 {
		if age < d {
			return factor
		}
		return 1
	}
}

const (
	oneBuild  = "quick --set op=put --set clients=4 --set build=new"
	twoBuilds = "quick --set op=put --set clients=4 --vary build=old,new"
)

// A variant that is slow for 5 s and then 25% faster than the other is measured in its steady
// state if the warm-up is that long, whichever variant starts first.
func TestEachVariantIsWarm(t *testing.T) {
	testutil.SkipIfShort(t)
	for cold, want := range map[string]float64{"build=new": 1.25, "build=old": 0.8} {
		o := runCommand(t, groundTruth{
			Throughput: 100, Deterministic: true, Effects: map[string]float64{cold: math.Log(1.25)},
			Cold: cold, ColdSlowdown: slowFor(5*time.Second, 3.75),
		}, 1, twoBuilds+" --warmup 5s")
		ratio := o.results[0].Results[0].Comparisons()[0].Ratio
		assert.InDelta(t, want, ratio.Center, 0.02, o.stdout)
		assert.InDelta(t, ratio.Lo, ratio.Hi, 0.02, "a repetition was cold:\n%s", o.stdout)
	}
}

// A build that is 15% slower only in its first seconds is not a regression.
func TestEachBuildOfAGateIsWarm(t *testing.T) {
	testutil.SkipIfShort(t)
	s := groundTruth{Throughput: 100, Deterministic: true, Cold: "build=new", ColdSlowdown: slowFor(5*time.Second, 1.15)}
	o := runCommand(t, s, 1, twoBuilds+" --max-regression 5% --repetitions 8 --warmup 5s")
	assert.Equal(t, answer.GatePassed, o.results[0].Gate, o.stdout)
}

// A variant that never reaches a steady state is not compared, and the report says why.
func TestColdVariantIsNotCompared(t *testing.T) {
	testutil.SkipIfShort(t)
	neverSteady := func(age time.Duration) float64 { return 4 / (1 + age.Seconds()/10) }
	truth := groundTruth{Throughput: 100, Deterministic: true, Cold: "build=new", ColdSlowdown: neverSteady}
	for _, c := range []struct {
		flags, says string
		code        int
	}{
		{says: `Inconclusive: build=new was not warmed up.* Run longer trials .* --warmup \d`},
		{flags: " --max-regression 5%", says: "INCONCLUSIVE: not comparable: build=new was not warmed up", code: 4},
	} {
		o := runCommand(t, truth, 1, twoBuilds+" --duration 4s --slices long"+c.flags)
		require.Regexp(t, c.says, o.report())
		assert.Equal(t, c.code, o.code, o.stdout)
		assert.NotContains(t, o.stdout, "--repetitions", "more repetitions would not help")
		assert.False(t, o.results[0].Results[0].Comparisons()[0].Ratio.HasInterval(), o.stdout)
	}
}

// The suggested command has the flag that a conclusion or a warning asks for.
func TestSuggestedCommandHasTheRemedy(t *testing.T) {
	testutil.SkipIfShort(t)
	o := runCommand(t, groundTruth{Throughput: 100}, 1, "quick --vary op=put,get --set clients=64 --set rate=95")
	assert.Regexp(t, `Use a longer --duration.* Run longer trials .* --duration 1m40s`, o.report())

	slowing := func(age time.Duration) float64 { return 1 + age.Seconds()/5 }
	truth := groundTruth{Throughput: 100, Deterministic: true, Cold: "build=new", ColdSlowdown: slowing}
	o = runCommand(t, truth, 1, twoBuilds+" --duration 4s --slices off")
	assert.Regexp(t, `=> Inconclusive: build=new .* slowed down .* Run longer trials .* --warmup \d`, o.report())
}
