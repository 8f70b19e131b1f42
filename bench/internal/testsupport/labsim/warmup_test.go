package labsim

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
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

const twoBuilds = "quick --set op=put --set clients=4 --vary build=old,new"

// A variant that is slow for 5 s and then 25% faster than the other is measured in its steady
// state, whichever variant starts first.
func TestEachVariantIsWarm(t *testing.T) {
	for cold, want := range map[string]float64{"build=new": 1.25, "build=old": 0.8} {
		o := runCommand(t, groundTruth{
			Throughput: 100, Deterministic: true, Effects: map[string]float64{cold: math.Log(1.25)},
			Cold: cold, ColdSlowdown: slowFor(5*time.Second, 3.75),
		}, 1, twoBuilds)
		ratio := o.results[0].Results[0].Comparisons[0].Ratio
		assert.InDelta(t, want, ratio.Center, 0.02, o.stdout)
		assert.InDelta(t, ratio.Lo, ratio.Hi, 0.02, "a repetition was cold:\n%s", o.stdout)
	}
}

// A build that is 15% slower only in its first seconds is not a regression.
func TestEachBuildOfAGateIsWarm(t *testing.T) {
	s := groundTruth{Throughput: 100, Deterministic: true, Cold: "build=new", ColdSlowdown: slowFor(5*time.Second, 1.15)}
	o := runCommand(t, s, 1, twoBuilds+" --max-regression 5% --repetitions 8")
	assert.Equal(t, analysis.GatePassed, o.results[0].Gate, o.stdout)
}

// A variant that never reaches a steady state is not compared, and the report says why.
func TestColdVariantIsNotCompared(t *testing.T) {
	neverSteady := func(age time.Duration) float64 { return 4 / (1 + age.Seconds()/10) }
	for _, c := range []struct {
		slowdown    func(time.Duration) float64
		flags, says string
		code        int
	}{
		{neverSteady, "", "Inconclusive: build=new was still speeding up", 0},
		{neverSteady, " --max-regression 5%", "INCONCLUSIVE: not comparable: build=new was still speeding up", 4},
		{neverSteady, " --warmup 100ms --duration 4s", "build=new was not warmed up.*warmup=100ms was given", 0},
	} {
		truth := groundTruth{Throughput: 100, Deterministic: true, Cold: "build=new", ColdSlowdown: c.slowdown}
		o := runCommand(t, truth, 1, twoBuilds+c.flags)
		require.Regexp(t, c.says, o.report())
		assert.Equal(t, c.code, o.code, o.stdout)
		assert.NotContains(t, o.stdout, "--repetitions", "more repetitions would not help")
		assert.False(t, o.results[0].Results[0].Comparisons[0].Ratio.HasInterval(), o.stdout)
	}
}
