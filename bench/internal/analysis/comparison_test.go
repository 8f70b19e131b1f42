package analysis_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/analysis/judge"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/internal/testutil"
)

func setLatencies(t *results.Trial, h *load.Histogram) {
	t.Operations = uint64(h.TotalCount())
	t.Histograms = map[string]*results.Histogram{results.AllOperations: results.NewHistogram(h, 0)}
	t.Response = runtest.Overall(results.NewLatency(h, 0))
}

// setWrites gives a trial 2,000 writes that spend usual in the queue, of which some also wait for a disk.
func setWrites(t *results.Trial, usual, stall time.Duration, stalled uint64) {
	const count = 2000
	h := load.NewHistogram()
	h.Record(usual, count-stalled)
	h.Record(usual+stall, stalled)
	setLatencies(t, h)
	client := results.ClientTime{Count: count, MeanNs: h.Mean(), SlowestNs: h.MeanOfLargest(results.SlowestShare)}
	t.Stages = &results.Stages{Writes: &results.Breakdown{
		Count:    count,
		Stages:   []string{"queue", "disk"},
		Mean:     []float64{float64(usual), max(0, client.MeanNs-float64(usual))},
		Slowest:  []float64{float64(usual), max(0, client.SlowestNs-float64(usual))},
		Response: client,
		Service:  client,
	}}
}

// drawRun returns a comparison with an A/A control, in which trials stall, lack stages or are invalid.
func drawRun(t *rapid.T) *results.Run {
	axis := rapid.SampledFrom([]string{"batch-count", "clients"}).Draw(t, "axis")
	variants := []results.Variant{
		runtest.Baseline("v1", axis+"=1"),
		runtest.WithRole(results.RoleAA, runtest.Variant("aa", axis+"=1")),
	}
	for i := range rapid.IntRange(1, 3).Draw(t, "variants") {
		variants = append(variants, runtest.Variant(fmt.Sprint("v", i+2), fmt.Sprint(axis, "=", i+2)))
	}
	run := runtest.New(variants, nil)
	run.Experiment.Repetitions = rapid.IntRange(1, 13).Draw(t, "repetitions")
	run.Experiment.Metric = rapid.SampledFrom([]string{
		results.MetricThroughput, results.MetricP99, results.MetricBytesPerSecond, results.MetricP50,
		results.MetricDowntime, "max-latency-ns",
	}).Draw(t, "metric")
	hasShortSlices := rapid.Bool().Draw(t, "short slices")
	config := map[string]string{
		"rate": rapid.SampledFrom([]string{"0", "500"}).Draw(t, "rate"),
		"op":   rapid.SampledFrom([]string{"put", "mixed"}).Draw(t, "op"),
	}

	random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1))
	for i, v := range variants {
		run.Variants[i].Config = config
		speed := 1.0
		if i > 1 {
			speed = math.Exp(0.5 * random.NormFloat64())
		}
		for repetition := 1; repetition <= run.Experiment.Repetitions; repetition++ {
			trial := runtest.Trial(v.ID, repetition, 1000*speed*math.Exp(0.05*random.NormFloat64()))
			trial.BytesPerS = 256 * trial.OpsPerS
			usual := time.Duration(1e10 / trial.OpsPerS)
			trial.DowntimeNs = int64(usual)
			setWrites(&trial, usual, 3*usual, uint64(max(0, random.IntN(1000)-800)))
			trial.Response["put"] = trial.Response[results.AllOperations]
			if hasShortSlices {
				trial.ShortSlices = &results.ShortSlices{Group: repetition, Count: 20, LogVariance: random.Float64() / 100}
			}
			switch random.IntN(12) {
			case 0:
				trial.Downgrade(results.OutcomeInvalid, "broken")
			case 1:
				trial.Stages = nil
			}
			run.Trials = append(run.Trials, trial)
		}
	}
	return run
}

// Every change is the ratio of two values, and the slowest 1% are never faster than the p99. All formats
// of a report print the figures of the summary.
func TestFiguresAgree(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		run := drawRun(t)
		s := runtest.Summarize(run)
		comparisons := slices.Clone(s.Controls)
		for _, v := range s.Variants {
			if slowest := v.Breakdown(stage.WritePath.Stages(), stage.SlowestRequests); slowest != nil {
				require.GreaterOrEqual(t, math.Round(slowest.TotalNs), v.Metrics[results.MetricP99].Center)
			}
		}
		for _, r := range runtest.Decide(run).Results {
			for _, c := range r.Comparisons() {
				comparisons = append(append(comparisons, c), c.ByOperation...)
			}
		}
		for _, curve := range s.Curves {
			for _, p := range curve.Points {
				for metric, e := range p.Metrics {
					require.Equal(t, s.Variant(p.Variant).Metrics[metric].Center, e.Center, metric)
				}
			}
		}

		for _, c := range comparisons {
			value := func(id string) float64 { return s.Variant(id).Metrics[c.Metric].Center }
			if c.Ratio.N > 0 {
				require.InEpsilon(t, value(c.Variant)/value(c.Baseline), c.Ratio.Center, 1e-9, "%+v", c)
			}
			if c.Ratio.HasInterval() {
				require.IsNonDecreasing(t, []float64{c.Ratio.Lo, c.Ratio.Center, c.Ratio.Hi})
			}
		}
	})
}

// A variant is twice as fast, except for one stall. That decides its p99, its verdict and its stages alike.
func TestStallInOneTrial(t *testing.T) {
	for _, repetitions := range []int{4, 12} {
		run := runtest.Timeouts(make([]float64, repetitions))
		runtest.EditTrials(run, "v01", func(t *results.Trial) { setWrites(t, 20*time.Millisecond, 0, 0) })
		runtest.EditTrials(run, "v02", func(t *results.Trial) { setWrites(t, 10*time.Millisecond, 0, 0) })
		setWrites(runtest.TrialsOf(run, "v02")[0], 10*time.Millisecond, 70*time.Millisecond, 300)

		s := runtest.Summarize(run)
		result := runtest.FirstResult(run)
		v := s.Variant("v02")
		assert.InEpsilon(t, 4, result.Row("v02").Comparison.Ratio.Center, results.MaxBucketWidth)
		assert.Equal(t, answer.Inconclusive, result.Kind)
		slowest := v.Breakdown(stage.WritePath.Stages(), stage.SlowestRequests)
		require.NotNil(t, slowest)
		assert.InEpsilon(t, 80e6, slowest.TotalNs, results.MaxBucketWidth)
		assert.InEpsilon(t, 70e6, slowest.Of(stage.Disk), results.MaxBucketWidth)
	}
}

// The bucket of 200 ms begins at 197 ms, which a round trip of 200 ms would make impossible.
func TestPercentileLiesWithinThoseOfTheTrials(t *testing.T) {
	run := runtest.EditTrials(runtest.OneLoad(runtest.Quiet), "", func(t *results.Trial) {
		setWrites(t, 200*time.Millisecond, 0, 0)
	})
	assert.InEpsilon(t, 200e6, runtest.Summarize(run).Variants[0].Metrics[results.MetricP50].Center, 0.001)
}

// The machine drifts by 10% between repetitions, and fresh clusters differ by 5%. One variant takes 1.3
// times as long as the other, so an interval that misses that ratio corresponds to a false positive.
func TestCoverageOfChanges(t *testing.T) {
	testutil.SkipIfShort(t)
	const (
		runs     = 400
		slowdown = 1.3
	)
	for name, tt := range map[string]struct {
		repetitions int
		spread      float64 // of the latencies in a trial, on the log scale
		stalls      float64 // the share of the trials in which 5% of the requests stall
		invalid     int     // trials of the baseline
	}{
		"four repetitions":   {repetitions: 4, spread: 0.5},
		"twelve repetitions": {repetitions: 12, spread: 0.5},
		"even latencies":     {repetitions: 4, spread: 0.02},
		"stalls":             {repetitions: 8, spread: 0.5, stalls: 0.2},
		"invalid trials":     {repetitions: 6, spread: 0.5, invalid: 2},
	} {
		t.Run(name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, 2))
			scatter := func(stdDev float64) float64 { return math.Exp(stdDev * random.NormFloat64()) }
			measure := func(trial *results.Trial) {
				trial.OpsPerS *= scatter(0.05)
				stalls := random.Float64() < tt.stalls
				h := load.NewHistogram()
				for i := range 500 {
					ns := 1e9 / trial.OpsPerS * scatter(tt.spread)
					if stalls && i < 25 {
						ns *= 10
					}
					h.Record(time.Duration(ns), 1)
				}
				setLatencies(trial, h)
			}

			covered := map[string]float64{}
			truths := map[string]float64{
				results.MetricThroughput: 1 / slowdown,
				results.MetricP50:        slowdown,
				results.MetricP99:        slowdown,
				"max-latency-ns":         slowdown,
			}
			for range runs {
				var speeds []float64
				for range tt.repetitions {
					speeds = append(speeds, 1000*scatter(0.1))
				}
				run := runtest.Comparison(runtest.Throughputs{"x=a": speeds, "x=b": runtest.Scaled(1/slowdown, speeds)})
				runtest.EditTrials(run, "", measure)
				for i := range tt.invalid {
					run.Trials[i].Downgrade(results.OutcomeInvalid, "broken")
				}
				a := analysis.New(runtest.Planned(run))
				for metric, truth := range truths {
					if ratio := a.RatioOf(metric, "v02", "v01"); ratio.Lo <= truth && truth <= ratio.Hi {
						covered[metric]++
					}
				}
			}
			t.Logf("covered of %d: %v", runs, covered)
			for metric := range truths {
				want := 0.92
				if tt.stalls > 0 && metric == results.MetricP99 {
					want = 0.85 // exactly 1% of the requests stall, so the p99 jumps between two levels
				}
				assert.GreaterOrEqual(t, covered[metric]/runs, want, metric)
			}
			if tt.invalid == 0 {
				assert.InDelta(t, stats.Confidence, covered[results.MetricThroughput]/runs, 0.03)
			}
		})
	}
}

// The mean over many loads is more precise than each of them.
func TestGeomeanOverLoads(t *testing.T) {
	a := analysis.New(runtest.Planned(runtest.SixLoads(nil)))
	var loads []answer.Comparison
	for _, r := range judge.Decide(a).Results {
		loads = append(loads, r.Comparisons()...)
	}
	require.Len(t, loads, 6)
	mean, _ := a.Geomean(loads, stats.Confidence)
	assert.Equal(t, answer.Geomean, mean.Load)
	assert.Equal(t, stats.Better, mean.Verdict)
	assert.InDeltaSlice(t, []float64{1.149, 1.149}, []float64{mean.Ratio.Lo, mean.Ratio.Hi}, 0.003)
	assert.Greater(t, loads[0].Ratio.Hi-loads[0].Ratio.Lo, 0.1)

	for name, change := range map[string]func(*answer.Comparison){
		"another metric": func(c *answer.Comparison) { c.Metric = results.MetricP99 },
		"another change": func(c *answer.Comparison) { c.Name = "batching=none" },
		"a failure":      func(c *answer.Comparison) { c.Problem = &answer.Problem{Kind: answer.ProblemFailed} },
		"only a bound":   (*answer.Comparison).MakeBound,
	} {
		rows := slices.Clone(loads)
		change(&rows[1])
		mean, _ = a.Geomean(rows, stats.Confidence)
		assert.Nil(t, mean, "one load has %s", name)
	}
	mean, _ = a.Geomean(loads[:1], stats.Confidence)
	assert.Nil(t, mean, "the mean would only repeat a single load")
}

// Failures come first, then significant gains and losses by size, then the other variants from the
// narrowest interval to the widest.
func TestOrderOfComparisons(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{
		"x=a": runtest.Quiet,
		"x=b": {1100, 900, 1050, 950, 1000, 1010},
		"x=c": {1010, 990, 1005, 995, 1000, 1001},
		"x=d": runtest.Scaled(1.1, runtest.Quiet),
		"x=e": runtest.Scaled(0.7, runtest.Quiet),
		"x=f": runtest.Scaled(0.2, runtest.Quiet),
		"x=g": runtest.Quiet,
	})
	result := runtest.FirstResult(runtest.FailVariant(run, "v07", "too large"))

	var order []string
	for _, c := range slices.SortedStableFunc(slices.Values(result.Comparisons()), answer.OrderComparisons) {
		order = append(order, c.Name+" "+string(c.Verdict))
	}
	assert.Equal(t, []string{"x=g ", "x=f worse", "x=e worse", "x=d better", "x=c equivalent", "x=b inconclusive"}, order)
}
