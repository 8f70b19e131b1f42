package judge_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/internal/testutil"
)

// withTail compares a variant that has the given throughputs and p99s with a quiet baseline.
func withTail(opsPerS, p99s []float64) *results.Run {
	return runtest.WithTails(runtest.Comparison(runtest.Throughputs{"a=1": times(1), "a=2": opsPerS}), times(1), p99s)
}

func TestAdviceWeighsTheTail(t *testing.T) {
	const keep, tradeOff = "keep: a=1 good, a=2 avoid", "trade-off: a=1 trade-off, a=2 trade-off"
	for name, tt := range map[string]struct {
		opsPerS, p99s []float64
		want          string
	}{
		"a longer tail":          {opsPerS: times(1), p99s: times(10), want: keep},
		"and slightly slower":    {opsPerS: times(0.95), p99s: times(1.5), want: keep},
		"and slightly faster":    {opsPerS: times(1.03), p99s: times(1.5), want: keep},
		"and at best as fast":    {opsPerS: runtest.MayLose, p99s: times(1.5), want: keep},
		"and faster":             {opsPerS: times(1.2), p99s: times(1.3), want: tradeOff},
		"a shorter tail":         {opsPerS: times(1), p99s: times(0.1), want: "use: a=2 good, a=1 avoid"},
		"a shorter tail, slower": {opsPerS: times(0.8), p99s: times(0.5), want: tradeOff},
		"within the margin":      {opsPerS: times(1), p99s: times(1.08), want: "use: a=1 good, a=2 good"},
		"maybe within the margin": {
			opsPerS: times(2), p99s: runtest.Scaled(1.25, runtest.MayGain), want: "use: a=2 good, a=1 avoid",
		},
		"a longer tail, faster by what may exceed the margin": {
			opsPerS: []float64{1120, 1050, 1120, 1050, 1120, 1050}, p99s: times(2), want: tradeOff,
		},
		"a longer tail, maybe faster": {
			opsPerS: runtest.MayGain, p99s: times(2), want: "inconclusive: a=1 imprecise, a=2 imprecise",
		},
	} {
		assert.Equal(t, tt.want, describeAdvice(withTail(tt.opsPerS, tt.p99s)), name)
	}
}

func TestTailsThatDoNotCount(t *testing.T) {
	for name, edit := range map[string]func(*results.Run){
		"a chosen metric": func(run *results.Run) { run.Experiment.Metric = results.MetricThroughput },
		"unequal loads": func(run *results.Run) {
			run.Variants[0].Config["clients"] = "2"
			run.Variants[1].Config["clients"] = "16"
		},
		"too few samples": func(run *results.Run) {
			runtest.EditTrials(run, "v01", func(t *results.Trial) {
				t.Operations = 100
				t.Response = runtest.Overall(results.Latency{Count: 100, P99Ns: 1e6})
			})
		},
	} {
		run := withTail(times(2), times(10))
		edit(run)
		assert.Equal(t, "use: a=2 good, a=1 avoid", describeAdvice(run), name)
	}
}

// Neither the means nor the p99 of all operations show this loss.
func TestTailOfOneOperationType(t *testing.T) {
	run := withSmallLatencies(withTail(times(1), times(1)), 1, 1)
	runtest.EditTrials(run, "v02", func(t *results.Trial) {
		t.Response["small"] = results.Latency{Count: 990, MeanNs: 1e6, P99Ns: 5e6}
	})
	if assert.Equal(t, "keep: a=1 good, a=2 avoid", describeAdvice(run)) {
		assert.Equal(t, "small-p99-latency-ns", runtest.FirstResult(run).With(answer.Avoid)[0].Defeat.Metric)
	}
}

// Each step gains too little to pay for its tail, but the two together gain 16%.
func TestSmallStepsAddUpToATradeOff(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"a=1": times(1), "a=2": times(1.08), "a=3": times(1.16)})
	runtest.WithTails(run, times(1), times(2), times(4))
	assert.Equal(t, "trade-off: a=2 avoid, a=1 trade-off, a=3 trade-off", describeAdvice(run))
}

// The p99 shares the error rate with the throughput, so its interval is wider than if it were the only metric.
func TestTailsAreCorrectedForMultipleComparisons(t *testing.T) {
	run := withTail(times(1), runtest.Noisy)
	beside := runtest.FirstResult(run).Comparisons()[0].By(results.MetricP99).Ratio
	alone := runtest.FirstResult(runtest.WithMetric(results.MetricP99, run)).Comparisons()[0].Ratio
	assert.InEpsilon(t, alone.Center, beside.Center, 1e-9)
	assert.Greater(t, beside.Hi/beside.Lo, 1.01*alone.Hi/alone.Lo)
}

// Among identical variants, the noise of the p99 rarely changes the advice, and never an interval.
func TestNoisyTailsChangeNothing(t *testing.T) {
	testutil.SkipIfShort(t)
	const runs = 200
	random := rand.New(rand.NewPCG(1, 1))
	for _, noise := range []float64{0.1, 0.5} {
		changed := 0
		for seed := range uint64(runs) {
			speeds := map[string]float64{}
			tails := make([][]float64, 2+seed%2)
			for i := range tails {
				speeds[fmt.Sprint("codec=c", i)] = 1000
				for range runtest.Noisy {
					tails[i] = append(tails[i], 1000*math.Exp(noise*random.NormFloat64()))
				}
			}
			run := runtest.Curve(seed, 0.02, speeds)
			before := runtest.FirstResult(run)
			after := runtest.FirstResult(runtest.WithTails(run, tails...))
			assert.Equal(t, before.Comparisons()[0].Ratio, after.Comparisons()[0].Ratio)
			if len(after.With(answer.Use)) != len(before.With(answer.Use)) {
				changed++
			}
		}
		t.Logf("noise %v: %d of %d", noise, changed, runs)
		assert.LessOrEqual(t, float64(changed)/runs, 0.025, "noise %v", noise)
	}
}
