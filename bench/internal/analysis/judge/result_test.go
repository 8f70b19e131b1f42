package judge_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/judge"
	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
)

// If noise may hide a large gain, throughput has not saturated and the baseline is not recommended.
func TestNoiseHidesGain(t *testing.T) {
	for _, axis := range []string{"clients", "codec"} {
		run := runtest.Of(runtest.Throughputs{axis + "=1": {100, 100, 100, 100}, axis + "=2": {100, 150, 300, 600}})
		run.Variants[0].Baseline = true
		result := runtest.FirstResult(run)
		assert.Equal(t, answer.Inconclusive, result.Kind, axis)
		assert.Greater(t, result.Pair.MaxPossibleGain(), 1.0, axis)
	}
}

// An undecided comparison is no reason to keep the baseline.
func TestNoAdviceFromWideIntervals(t *testing.T) {
	ahead := []float64{1070, 990, 1070, 990, 1070, 990} // of Quiet, by [-2%, +8%]
	for want, runs := range map[answer.Kind][]*results.Run{
		answer.Inconclusive: {
			runtest.Comparison(runtest.Throughputs{"codec=a": runtest.Quiet, "codec=b": runtest.MayGain}),
			runtest.Comparison(runtest.Throughputs{"codec=a": runtest.Quiet, "codec=b": runtest.MayLose}),
			runtest.TwoLoads(runtest.Quiet, runtest.MayGain),
		},
		answer.UseGood: {
			runtest.Comparison(runtest.Throughputs{"codec=a": runtest.Quiet, "codec=b": ahead}),
			runtest.Comparison(runtest.Throughputs{"codec=a": ahead, "codec=b": runtest.Quiet}),
			runtest.Comparison(runtest.Throughputs{"codec=a": runtest.Quiet, "codec=b": runtest.Quiet}),
		},
		answer.LoadSweep: {
			runtest.WithMetric(results.MetricP99, runtest.TwoLoads(runtest.Quiet, runtest.Scaled(0.5, runtest.Quiet))),
		},
	} {
		for i, run := range runs {
			assert.Equal(t, want, runtest.FirstResult(run).Kind, i)
			assert.Equal(t, "v01", runtest.FirstResult(run).Best, i)
		}
	}
}

func TestWhenASweepHasASaturationPoint(t *testing.T) {
	threeLoads := func(third []float64) *results.Run {
		return runtest.Of(runtest.Throughputs{"clients=1": times(1), "clients=2": times(1), "clients=4": third})
	}
	for name, tt := range map[string]struct {
		run  *results.Run
		want answer.Kind
	}{
		"no load gains":              {run: threeLoads(times(1)), want: answer.LoadSweep},
		"an unmeasured load may":     {run: threeLoads(nil), want: answer.Inconclusive},
		"a load with few trials may": {run: threeLoads(times(1)[:2]), want: answer.Inconclusive},
		"a load with a warning may":  {run: withDoubt("v03", threeLoads(times(1))), want: answer.Inconclusive},
		"a load that fails cannot lower the latency": {
			run: runtest.WithMetric(results.MetricP50, withFailure("v03", threeLoads(times(1)))), want: answer.LoadSweep,
		},
		"the only load that works is not known to saturate": {
			run: withFailure("v02", runtest.TwoLoads(times(1), times(1))), want: answer.Described,
		},
	} {
		assert.Equal(t, tt.want, runtest.FirstResult(tt.run).Kind, name)
	}
}

func TestRatesOfACurveAreNotCompared(t *testing.T) {
	run := runtest.Of(runtest.Throughputs{"rate=1000": times(1), "rate=2000": times(2)})
	result := runtest.FirstResult(runtest.Plan(run, design.Question{Kind: results.RunRateCurve}))
	assert.Equal(t, answer.Described, result.Kind)
	assert.Empty(t, result.Comparisons())
}

// The latency of an open loop means little if it varies widely between trials. A clear difference still counts.
func TestUnsteadyLatencyOfAnOpenLoop(t *testing.T) {
	unsteady := []float64{300, 3000, 300, 3000, 300, 3000}
	for want, byName := range map[answer.Kind]runtest.Throughputs{
		answer.SingleVariant: {"a=1": runtest.Quiet},
		answer.Inconclusive:  {"a=1": unsteady},
		answer.UseGood:       {"a=1": unsteady, "a=2": runtest.Scaled(4, unsteady)},
	} {
		run := runtest.WithMetric(results.MetricP50, runtest.Comparison(byName))
		for _, v := range run.Variants {
			v.Config["rate"] = "1000"
		}
		assert.Equal(t, want, runtest.FirstResult(run).Kind)
	}
}

// A gate lists the operation types of a variant in rows of their own, which follow the variant's.
func TestResultOfAGateHasOneComparisonForEachVariant(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"a=1": times(1), "a=2": times(1), "a=3": times(1)})
	runtest.Plan(run, design.Question{Kind: results.RunGate})
	row := func(id, metric string) answer.GateRow {
		return answer.GateRow{Comparison: answer.Comparison{Variant: id, Baseline: "v01", Metric: metric}}
	}
	gate := &answer.Gate{Rows: []answer.GateRow{
		row("v02", results.MetricThroughput), row("v02", "small-mean-latency-ns"), row("v03", results.MetricThroughput),
	}}

	comparisons := judge.AnswerOfGate(analysis.New(run), gate, stats.Confidence).Results[0].Comparisons()
	require.Len(t, comparisons, 2)
	assert.Equal(t, []answer.Comparison{gate.Rows[1].Comparison}, comparisons[0].ByOperation)
	assert.Equal(t, gate.Rows[2].Comparison, comparisons[1])
}

func TestSweepOfValueSizesSaturatesInBytes(t *testing.T) {
	run := runtest.Of(runtest.Throughputs{
		"value-size=1KiB": runtest.Quiet,
		"value-size=4KiB": runtest.Scaled(0.5, runtest.Quiet),
		"value-size=8KiB": runtest.Scaled(0.25, runtest.Quiet),
	})
	runtest.EditTrials(run, "", func(trial *results.Trial) {
		trial.BytesPerS = trial.OpsPerS * param.ValueSize.In(run.Variant(trial.Variant).Params).Mean()
	})
	result := runtest.FirstResult(runtest.WithMetric(results.MetricAuto, run))
	assert.Equal(t, answer.LoadSweep, result.Kind)
	assert.Equal(t, "value-size=4KiB", run.Variant(result.Best).Name)
}

// A variant that an interrupted run never measured has neither failed nor lost.
func TestUnmeasuredVariantIsNotJudged(t *testing.T) {
	for _, byName := range []runtest.Throughputs{
		{"b=0": runtest.Quiet, "b=1": nil},
		{"b=1": nil, "b=2": runtest.Quiet},
		{"b=0": runtest.Quiet, "b=1": nil, "b=2": runtest.Scaled(2, runtest.Quiet)},
	} {
		result := runtest.FirstResult(runtest.Comparison(byName))
		assert.Empty(t, result.With(answer.Use))
		assert.Empty(t, result.With(answer.Failed))
		assert.Len(t, result.Unmeasured(), 1)
		assert.False(t, result.Comparisons()[0].Fails())
	}
}

func TestMetricWithoutValues(t *testing.T) {
	run := runtest.Of(runtest.Throughputs{"a=1": {1}})
	run.Experiment.Metric = results.MetricDowntime
	assert.Equal(t, answer.NoData, runtest.FirstResult(run).Kind)
}

// The only variant with valid trials wins only after enough repetitions, and only if the others
// actually failed.
func TestOnlyOneVariantHasValidTrials(t *testing.T) {
	run := runtest.New([]results.Variant{runtest.Variant("v01", "tick=1"), runtest.Variant("v02", "")}, nil)
	run.Experiment.Metric = results.MetricDowntime
	for repetition := 1; repetition <= stats.MinRepetitions; repetition++ {
		valid := runtest.Trial("v01", repetition, 1)
		valid.DowntimeNs = 5e6
		invalid := runtest.Trial("v02", repetition, 0)
		invalid.Outcome = results.OutcomeInvalid
		run.Trials = append(run.Trials, valid, invalid)

		result := runtest.FirstResult(run)
		assert.Equal(t, answer.Inconclusive, result.Kind)
		assert.Equal(t, []int{repetition, stats.MinRepetitions}, []int{result.Repetitions, result.MinRepetitions})
	}
	runtest.FailVariant(run, "v02", "broken")
	assert.Equal(t, answer.UseGood, runtest.FirstResult(run).Kind)
	assert.Equal(t, "v01", runtest.FirstResult(run).Best)
}

// A result rests on the smallest number of repetitions that any of its variants has.
func TestRepetitionsOfResult(t *testing.T) {
	result := runtest.FirstResult(runtest.Comparison(runtest.Throughputs{
		"x=a": runtest.Quiet, "x=b": runtest.Scaled(1.2, runtest.Quiet[:3]), "x=c": runtest.Quiet,
	}))
	assert.Equal(t, 3, result.Repetitions)
	assert.Equal(t, answer.Inconclusive, result.Kind)
}

func TestFirstWorkingVariantReplacesAFailedBaseline(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"x=a": runtest.Quiet, "x=b": runtest.Quiet, "x=c": runtest.Quiet})
	result := runtest.FirstResult(runtest.FailVariant(run, "v01", "too large"))
	assert.Equal(t, answer.UseGood, result.Kind)
	assert.Equal(t, "v02", result.Baseline)
	assert.Equal(t, "v02", result.Best)
	assert.Equal(t, "v02", result.Row("v03").Comparison.Baseline)
	assert.Equal(t, stats.Equivalent, result.Row("v03").Comparison.Verdict)
}
