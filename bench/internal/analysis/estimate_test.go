package analysis_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/internal/testutil"
)

const queueCapacity = 500 // in ops/s

// simulateQueue returns the latencies of an M/M/1 queue in a measurement window, in seconds. The warm-up
// before the window starts with an empty queue.
func simulateQueue(random *rand.Rand, rate float64, warmup, window time.Duration) []float64 {
	var latencies []float64
	idleAt := -warmup.Seconds()
	for arrival := idleAt; arrival < window.Seconds(); arrival += random.ExpFloat64() / rate {
		idleAt = max(idleAt, arrival) + random.ExpFloat64()/queueCapacity
		if arrival >= 0 {
			latencies = append(latencies, idleAt-arrival)
		}
	}
	return latencies
}

// For an M/M/1 queue, the pooled p99 is within 15% of the true one, or else the trials are reported
// as too short. A soak with -v logs how often each happens.
func TestPooledPercentile(t *testing.T) {
	const seconds = 25
	runs := testutil.SoakSize(t, 5, 200)
	for _, utilization := range []float64{0.6, 0.8, 0.9, 0.96} {
		truth := math.Log(100) / (queueCapacity * (1 - utilization)) * 1e9
		var covered, accurate, tooShort, wrong int
		var ratios []float64
		for seed := range runs {
			random := rand.New(rand.NewPCG(uint64(seed), 2))
			var trials []*results.Histogram
			var timeSeries [][]results.Point
			for range 4 {
				rate := queueCapacity * utilization
				latencies := simulateQueue(random, rate, 2*time.Second, seconds*time.Second)
				var points []results.Point
				for second := range slices.Chunk(latencies, len(latencies)/seconds) {
					second = slices.Sorted(slices.Values(second))
					points = append(points, results.Point{P50Ns: int64(1e9 * second[len(second)/2])})
				}
				timeSeries = append(timeSeries, points)
				h := load.NewHistogram()
				for _, seconds := range latencies {
					h.Record(time.Duration(1e9*seconds), 1)
				}
				trials = append(trials, results.NewHistogram(h, 0))
			}

			p99, isTooShort := analysis.PooledP99(trials, timeSeries)
			ratios = append(ratios, p99.Center/truth)
			if p99.Lo <= truth && truth <= p99.Hi {
				covered++
			}
			switch {
			case isTooShort:
				tooShort++
			case math.Abs(p99.Center/truth-1) <= 0.15:
				accurate++
			default:
				wrong++
			}
		}
		slices.Sort(ratios)
		t.Logf("utilization %.0f%%: median estimate %.2fx the truth; coverage %d of %d; accurate %d, too short %d, wrong %d",
			100*utilization, ratios[runs/2], covered, runs, accurate, tooShort, wrong)
		assert.LessOrEqual(t, wrong, 1+runs/5, "utilization %v", utilization)
	}
}

// If a percentile falls on a failure in only some trials, the pooled one is either a latency that
// occurred or a failure, and never something in between.
func TestPooledPercentileWithFailures(t *testing.T) {
	pooledP99 := func(failures ...uint64) float64 {
		var trials []*results.Histogram
		for _, failed := range failures {
			h := load.NewHistogram()
			h.Record(time.Millisecond, 480)
			h.Record(20*time.Millisecond, 20)
			trials = append(trials, results.NewHistogram(h, failed))
		}
		p99, _ := analysis.PooledP99(trials, nil)
		return p99.Center
	}
	assert.InEpsilon(t, float64(20*time.Millisecond), pooledP99(8, 8, 0, 0), 0.05)
	assert.EqualValues(t, results.FailedLatencyNs, pooledP99(12, 12, 0, 0))
}

// A burst in one trial counts with its true share of all operations, wherever it lies between the
// percentiles that the trial records.
func TestPooledPercentileWithBurst(t *testing.T) {
	pooledP99 := func(slowOf1000 uint64) float64 {
		var trials []*results.Histogram
		for _, slow := range []uint64{slowOf1000, 0, 0, 0} {
			h := load.NewHistogram()
			h.Record(time.Millisecond, 1000-slow)
			h.Record(100*time.Millisecond, slow)
			trials = append(trials, results.NewHistogram(h, 0))
		}
		p99, _ := analysis.PooledP99(trials, nil)
		return p99.Center
	}
	assert.InEpsilon(t, float64(time.Millisecond), pooledP99(40), 0.03)
	assert.InEpsilon(t, float64(100*time.Millisecond), pooledP99(41), 0.03)
}

// In a closed loop as in an open one, the maximum is that of all trials. It includes a wait that was cut
// short, which no histogram has.
func TestPooledMaximum(t *testing.T) {
	for _, rate := range []string{"0", "5000"} {
		run := runtest.Timeouts([]float64{0, 0, 0, 0})
		run.Variants[0].Config["rate"] = rate
		trial := runtest.TrialsOf(run, "v01")[1]
		latency := trial.Response[results.AllOperations]
		latency.MaxNs = 5e9
		trial.Response = runtest.Overall(latency)

		got := runtest.Summarize(run).Variants[0].Metrics["max-latency-ns"]
		assert.Equal(t, stats.Estimate{Center: 5e9, N: 4}, got, "rate=%s", rate)
	}
}

// Four trials have only a range, which is too narrow to tell whether an open loop ran long enough for its tail.
func TestIntervalOfFourTrials(t *testing.T) {
	const confidenceOfRange = 0.875
	for _, tt := range []struct {
		rate, metric string
		want         float64
	}{
		{rate: "rate=1000", metric: results.MetricP99, want: stats.Confidence},
		{rate: "rate=1000", metric: results.MetricThroughput, want: confidenceOfRange},
		{rate: "rate=0", metric: results.MetricP99, want: confidenceOfRange},
	} {
		run := edited(runtest.OneLoad(runtest.Noisy[:4]), configure("v01", tt.rate))
		assert.InDelta(t, tt.want, analyze(run).Samples("v01").Estimate(tt.metric).Confidence, 1e-9, "%+v", tt)
	}
}

func TestFailedPercentileIsOnlyABound(t *testing.T) {
	got := analyze(pair(1, inTrials(variantID, timeOut))).Samples(variantID).Estimate(results.MetricP99)
	assert.Equal(t, stats.Estimate{Center: float64(results.FailedLatencyNs), N: 6, Censored: true}, got)
}

// Trials that agree can still all be too short, because each begins with an empty queue.
func TestPersistentQueueMeansTooShort(t *testing.T) {
	const p99, openLoop = results.MetricP99, "rate=1000"
	growing := []int64{1, 2, 4, 8, 16, 32}
	for _, tt := range []struct {
		name         string
		rate, metric string
		medians      []int64 // of each interval, in milliseconds
		want         bool
	}{
		{name: "the queue drains at once", rate: openLoop, metric: p99, medians: []int64{1, 4, 1, 1, 4, 1}},
		{name: "the queue persists", rate: openLoop, metric: p99, medians: growing, want: true},
		{name: "an idle interval hides nothing", rate: openLoop, metric: p99, medians: []int64{1, 2, 0, 16, 32}, want: true},
		{name: "a closed loop bounds its queue", rate: "rate=0", metric: p99, medians: growing},
		{name: "the throughput does not depend on it", rate: openLoop, metric: results.MetricThroughput, medians: growing},
	} {
		run := pair(1, configure(bothIDs, tt.rate), inTrials(bothIDs, func(t *results.Trial) {
			for _, ms := range tt.medians {
				t.Series = append(t.Series, results.Point{P50Ns: ms * 1e6})
			}
		}))
		assert.Equal(t, tt.want, analyze(run).Samples(variantID).TooShort(tt.metric), tt.name)
	}
}

// A regression gate counts outliers separately, so one slow start must not move its changes or its throughputs.
func TestIgnoringOutliers(t *testing.T) {
	usual := slices.Repeat([]float64{1000}, 12)
	oneSlowStart := append([]float64{100}, usual[1:]...)
	run := runtest.Planned(runtest.Comparison(runtest.Throughputs{"x=a": usual, "x=b": oneSlowStart}))
	a := analysis.NewIgnoringOutliers(run)
	assert.InEpsilon(t, 1000, a.Samples(variantID).Estimate(results.MetricThroughput).Center, 1e-9)
	assert.InEpsilon(t, 1, a.RatioOf(results.MetricP99, variantID, baselineID).Center, 1e-9)

	run.Design.Groups[0].Baseline = ""
	got := analysis.NewIgnoringOutliers(run).Samples(variantID).Estimate(results.MetricThroughput)
	assert.InEpsilon(t, stats.Average(oneSlowStart).Value, got.Center, 1e-9, "without a baseline, there are no outliers")
}

// The groups of a gate may share one A/A control, whose throughput must remain that of its own load.
func TestSharedControlIsAnchoredToItsOriginal(t *testing.T) {
	usual := slices.Repeat([]float64{1000}, 12)
	oneSlowStart := append([]float64{100}, usual[1:]...)
	run := runtest.TwoBuilds(runtest.TwoLoads(usual, oneSlowStart), runtest.TwoLoads(usual, usual))
	run = runtest.Planned(runtest.WithControl(run, "v01-old", usual))
	require.Len(t, run.Design.Groups, 2)
	run.Design.Groups[1].Control = run.Design.Groups[0].Control

	control := analysis.NewIgnoringOutliers(run).Samples("v01-old-aa")
	assert.InEpsilon(t, 1000, control.Estimate(results.MetricThroughput).Center, 1e-9)
}

// results.json cannot hold a NaN or an infinity.
func TestMissingThroughputsStayZero(t *testing.T) {
	c := compare(pair(1, inTrials(baselineID, func(t *results.Trial) { t.OpsPerS = 0 })), results.MetricThroughput)
	assert.Zero(t, c.Ratio, "the baseline has no throughput")

	run := pair(1,
		inTrials(bothIDs, func(t *results.Trial) { t.BytesPerS = t.OpsPerS }),
		inRepetition(variantID, 1, func(t *results.Trial) { t.BytesPerS = 0 }))
	e := analysis.NewIgnoringOutliers(runtest.Planned(run)).Samples(variantID).Estimate(results.MetricBytesPerSecond)
	assert.Zero(t, e.Center, "one trial has transferred no values")
}
