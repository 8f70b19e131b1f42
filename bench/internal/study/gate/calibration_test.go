package gate_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study/gate"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/internal/testutil"
)

// These tests simulate many runs to check that the error rates are what the reports claim.

// recordedPairs returns real throughputs of two trials of the same variant in the same repetition,
// as measured by `make aa`.
func recordedPairs(t *testing.T) [][2]float64 {
	t.Helper()
	data, err := os.ReadFile("testdata/aa-trials.txt")
	require.NoError(t, err)
	var pairs [][2]float64
	for line := range strings.Lines(string(data)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		var pair [2]float64
		_, err := fmt.Sscan(line, &pair[0], &pair[1])
		require.NoError(t, err, "%q", line)
		pairs = append(pairs, pair)
	}
	require.GreaterOrEqual(t, len(pairs), 100)
	return pairs
}

// The test resamples 1,000 runs from real trials of a single variant, so every apparent difference
// is a false positive. The 95% CI must exclude 1 in 3% to 7% of the runs, and at most 5% may get a
// significant verdict or fail a gate. That must hold for the 4 and 6 repetitions that experiments
// use, as well as for more.
func TestFalsePositiveRate(t *testing.T) {
	testutil.SkipIfShort(t)
	const runs = 1000
	pairs := recordedPairs(t)
	for _, repetitions := range []int{4, 6, 10, 20} {
		random := rand.New(rand.NewPCG(15, uint64(repetitions)))
		drawPair := func() (float64, float64) {
			pair := pairs[random.IntN(len(pairs))]
			i := random.IntN(2) // the order within a pair is arbitrary
			return pair[i], pair[1-i]
		}
		var excluded, verdicts, regressions int
		for range runs {
			byID := runtest.Throughputs{}
			for range repetitions {
				a, b := drawPair()
				c, d := drawPair()
				byID["v01"] = append(byID["v01"], a)
				byID["v02"] = append(byID["v02"], b)
				byID["v03"] = append(byID["v03"], a*d/c)
			}
			run := runtest.New([]results.Variant{
				runtest.Baseline("v01", "server-bin=a"),
				runtest.Variant("v02", "server-bin=b"),
				runtest.WithRole(results.RoleAA, runtest.Variant("v03", "server-bin=a")),
			}, byID)
			v := runtest.FirstResult(run).Row("v02").Comparison
			if v.Ratio.Lo > 1 || v.Ratio.Hi < 1 {
				excluded++
			}
			if v.Verdict == stats.Better || v.Verdict == stats.Worse {
				verdicts++
			}
			if evaluate(run, 0.001).Status == answer.GateRegression {
				regressions++
			}
		}
		t.Logf("%d repetitions: of %d runs, %d intervals exclude 1, %d are significant, and %d fail the gate",
			repetitions, runs, excluded, verdicts, regressions)
		assert.InDelta(t, 5*runs/100, excluded, 2*runs/100, "%d repetitions", repetitions)
		assert.LessOrEqual(t, verdicts, 5*runs/100, "%d repetitions", repetitions)
		assert.LessOrEqual(t, regressions, 5*runs/100, "%d repetitions", repetitions)
	}
}

// The test simulates gates with --max-regression 2%, in which one trial in 20 loses up to half of
// its throughput. Identical builds must pass at least 85% of the time, builds that are 3% slower at
// most 1% of the time, and builds with one start in ten at half speed at most 5% of the time.
func TestGateErrorRates(t *testing.T) {
	testutil.SkipIfShort(t)
	runs := 400
	for _, tt := range []struct {
		speed       float64 // of the new build
		slowStarts  float64 // the fraction of its starts at half speed
		want, wrong answer.GateStatus
		minPercent  int // of the runs that must end with want
	}{
		{speed: 1, want: answer.GatePassed, wrong: answer.GateRegression, minPercent: 85},
		{speed: 0.97, want: answer.GateRegression, wrong: answer.GatePassed, minPercent: 95},
		{speed: 1, slowStarts: 0.1, want: answer.GateRegression, wrong: answer.GatePassed, minPercent: 50},
	} {
		random := rand.New(rand.NewPCG(2, 7))
		drawTrial := func() float64 {
			x := math.Exp(0.03 * random.NormFloat64())
			if random.Float64() < 0.05 {
				x *= 1 - random.Float64()/2
			}
			return 1000 * x
		}
		runGate := func() answer.GateStatus {
			var before, after []float64
			for _, interim := range stats.InterimAnalyses(140) {
				for len(before) < interim.Repetitions {
					before = append(before, drawTrial())
					after = append(after, tt.speed*drawTrial())
					if random.Float64() < tt.slowStarts {
						after[len(after)-1] /= 2
					}
				}
				info := results.ExperimentInfo{Confidence: interim.Confidence, MaxRegression: 0.02}
				if g := gate.EvaluateThroughputs(info, after, before); !g.NeedsRepetitions() {
					return g.Status
				}
			}
			return answer.GateInconclusive
		}

		counts := map[answer.GateStatus]int{}
		for range runs {
			counts[runGate()]++
		}
		t.Logf("speed %v, slow starts %v: %v", tt.speed, tt.slowStarts, counts)
		assert.GreaterOrEqual(t, counts[tt.want], tt.minPercent*runs/100, "speed %v", tt.speed)
		assert.LessOrEqual(t, counts[tt.wrong], runs/100+int(0.4*tt.slowStarts*float64(runs)), "speed %v", tt.speed)
	}
}

// In comparisons of 16 variants that are all alike, resampled from real trials, at most one run in 20
// reports any significant difference.
func TestFamilyWiseErrorRate(t *testing.T) {
	testutil.SkipIfShort(t)
	const (
		runs     = 1000
		settings = 16
	)
	pairs := recordedPairs(t)
	for _, repetitions := range []int{8, 16} {
		random := rand.New(rand.NewPCG(4, uint64(repetitions)))
		drawTrial := func() float64 { return pairs[random.IntN(len(pairs))][random.IntN(2)] }
		falsePositives := 0
		for range runs {
			values := make([][]float64, settings)
			var baseline []float64
			for range repetitions {
				baseline = append(baseline, drawTrial())
				for i := range values {
					values[i] = append(values[i], drawTrial())
				}
			}
			var ratios []stats.Statistic
			for _, trials := range values {
				ratios = append(ratios, stats.Average(trials).Over(stats.Average(baseline)))
			}
			if slices.ContainsFunc(stats.Intervals(ratios, stats.Confidence), stats.Estimate.Significant) {
				falsePositives++
			}
		}
		t.Logf("%d repetitions: %d of %d runs have a false positive", repetitions, falsePositives, runs)
		assert.LessOrEqual(t, falsePositives, runs/20, "%d repetitions", repetitions)
	}
}
