package analysis_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
)

func firstResult(run *results.Run) *analysis.Result { return &analysis.Summarize(run).Results[0] }

// If noise may hide a large gain, throughput has not saturated and the baseline is not recommended.
func TestNoiseHidesGain(t *testing.T) {
	for _, axis := range []string{"clients", "codec"} {
		run := runtest.Of(runtest.Throughputs{axis + "=1": {100, 100, 100, 100}, axis + "=2": {100, 150, 300, 600}})
		run.Variants[0].Baseline = true
		result := firstResult(run)
		assert.Equal(t, analysis.Inconclusive, result.Kind, axis)
		assert.Greater(t, result.MaxPossibleGain(), 1.0, axis)
	}
}

// The possible gain is the upper bound for throughput, and the lower bound for latency.
func TestMaxPossibleGain(t *testing.T) {
	comparisons := []analysis.Comparison{
		{Ratio: stats.Estimate{Lo: 5, Hi: 9, Confidence: stats.Confidence}},
		{Ratio: stats.Estimate{Lo: 0.9, Hi: 1.25, Confidence: stats.Confidence}},
		{Ratio: stats.Estimate{Center: 3}},
	}
	for metric, want := range map[string]float64{"ops/s": 0.25, "p99-latency-ns": 0.1} {
		result := analysis.Result{Metric: metric, Comparisons: comparisons}
		assert.InDelta(t, want, result.MaxPossibleGain(), 1e-9, metric)
	}
}

// The mean over many loads is more precise than each of them.
func TestGeomeanOverLoads(t *testing.T) {
	a := analysis.New(runtest.SixLoads(nil))
	var loads []analysis.Comparison
	for _, r := range a.Summarize().Results {
		loads = append(loads, r.Comparisons...)
	}
	require.Len(t, loads, 6)
	mean, _ := a.Geomean(loads)
	assert.Equal(t, analysis.Geomean, mean.Load)
	assert.Equal(t, stats.Better, mean.Verdict)
	assert.InDeltaSlice(t, []float64{1.149, 1.149}, []float64{mean.Ratio.Lo, mean.Ratio.Hi}, 0.003)
	assert.Greater(t, loads[0].Ratio.Hi-loads[0].Ratio.Lo, 0.1)
}

// An undecided comparison is no reason to keep the baseline.
func TestNoAdviceFromWideIntervals(t *testing.T) {
	ahead := []float64{1070, 990, 1070, 990, 1070, 990} // of Quiet, by [-2%, +8%]
	for want, runs := range map[analysis.ResultKind][]*results.Run{
		analysis.Inconclusive: {
			runtest.Comparison(runtest.Throughputs{"codec=a": runtest.Quiet, "codec=b": runtest.MayGain}),
			runtest.Comparison(runtest.Throughputs{"codec=a": runtest.Quiet, "codec=b": runtest.MayLose}),
			runtest.TwoLoads(runtest.Quiet, runtest.MayGain),
		},
		analysis.UseGood: {
			runtest.Comparison(runtest.Throughputs{"codec=a": runtest.Quiet, "codec=b": ahead}),
			runtest.Comparison(runtest.Throughputs{"codec=a": ahead, "codec=b": runtest.Quiet}),
			runtest.Comparison(runtest.Throughputs{"codec=a": runtest.Quiet, "codec=b": runtest.Quiet}),
		},
		analysis.LoadSweep: {
			runtest.WithMetric(results.MetricP99, runtest.TwoLoads(runtest.Quiet, runtest.Scaled(0.5, runtest.Quiet))),
		},
	} {
		for i, run := range runs {
			assert.Equal(t, want, firstResult(run).Kind, i)
			assert.Equal(t, "v01", firstResult(run).Best, i)
		}
	}
}

func TestSweepOfValueSizesSaturatesInBytes(t *testing.T) {
	run := runtest.Of(runtest.Throughputs{
		"value-size=1KiB": runtest.Quiet,
		"value-size=4KiB": runtest.Scaled(0.5, runtest.Quiet),
		"value-size=8KiB": runtest.Scaled(0.25, runtest.Quiet),
	})
	runtest.EditTrials(run, "", func(trial *results.Trial) {
		trial.BytesPerS = trial.OpsPerS * analysis.LoadValue(run.Variant(trial.Variant).Params["value-size"])
	})
	result := firstResult(runtest.WithMetric(results.MetricAuto, run))
	assert.Equal(t, analysis.LoadSweep, result.Kind)
	assert.Equal(t, "value-size=4KiB", run.Variant(result.Best).Name)
}

// A variant that an interrupted run never measured has neither failed nor lost.
func TestUnmeasuredVariantIsNotJudged(t *testing.T) {
	for _, byName := range []runtest.Throughputs{
		{"b=0": runtest.Quiet, "b=1": nil},
		{"b=1": nil, "b=2": runtest.Quiet},
		{"b=0": runtest.Quiet, "b=1": nil, "b=2": runtest.Scaled(2, runtest.Quiet)},
	} {
		result := firstResult(runtest.Comparison(byName))
		assert.Empty(t, result.Advice.Good)
		assert.Empty(t, result.Advice.Failed)
		assert.Len(t, result.Unmeasured(), 1)
		assert.False(t, result.Comparisons[0].Fails())
	}
}

func TestMetricWithoutValues(t *testing.T) {
	run := runtest.Of(runtest.Throughputs{"a=1": {1}})
	run.Experiment.Metric = results.MetricDowntime
	assert.Equal(t, analysis.NoData, firstResult(run).Kind)
}

// The only variant with valid trials wins only after enough repetitions, and only if the others
// actually failed.
func TestOnlyOneVariantHasValidTrials(t *testing.T) {
	run := runtest.New([]results.Variant{runtest.Variant("v01", "tick=1", ""), runtest.Variant("v02", "", "")}, nil)
	run.Experiment.Metric = results.MetricDowntime
	for repetition := 1; repetition <= stats.MinRepetitions; repetition++ {
		valid := runtest.Trial("v01", repetition, 1)
		valid.DowntimeNs = 5e6
		invalid := runtest.Trial("v02", repetition, 0)
		invalid.Outcome = results.OutcomeInvalid
		run.Trials = append(run.Trials, valid, invalid)

		result := firstResult(run)
		assert.Equal(t, analysis.Inconclusive, result.Kind)
		assert.Equal(t, []int{repetition, stats.MinRepetitions}, []int{result.Repetitions, result.MinRepetitions})
	}
	runtest.FailVariant(run, "v02", "broken")
	assert.Equal(t, analysis.UseGood, firstResult(run).Kind)
	assert.Equal(t, "v01", firstResult(run).Best)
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
	result := firstResult(runtest.FailVariant(run, "v07", "too large"))

	var order []string
	for _, c := range result.Comparisons {
		order = append(order, c.Name+" "+string(c.Verdict))
	}
	assert.Equal(t, []string{"x=g ", "x=f worse", "x=e worse", "x=d better", "x=c equivalent", "x=b inconclusive"}, order)
}

// A result rests on the smallest number of repetitions that any of its variants has.
func TestRepetitionsOfResult(t *testing.T) {
	result := firstResult(runtest.Comparison(runtest.Throughputs{
		"x=a": runtest.Quiet, "x=b": runtest.Scaled(1.2, runtest.Quiet[:3]), "x=c": runtest.Quiet,
	}))
	assert.Equal(t, 3, result.Repetitions)
	assert.Equal(t, analysis.Inconclusive, result.Kind)
}

func TestFirstWorkingVariantReplacesAFailedBaseline(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"x=a": runtest.Quiet, "x=b": runtest.Quiet, "x=c": runtest.Quiet})
	result := firstResult(runtest.FailVariant(run, "v01", "too large"))
	assert.Equal(t, analysis.UseGood, result.Kind)
	assert.Equal(t, "v02", result.Baseline)
	assert.Equal(t, "v02", result.Best)
}
