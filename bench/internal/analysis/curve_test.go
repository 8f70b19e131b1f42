package analysis_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
)

func onlyCurve(t *testing.T, run *results.Run) answer.Curve {
	t.Helper()
	curves := runtest.Summarize(run).Curves
	require.Len(t, curves, 1)
	return curves[0]
}

func valuesOf(c answer.Curve) []string {
	var values []string
	for _, p := range c.Points {
		values = append(values, p.Value)
	}
	return values
}

func TestCurvesFollowTheOrderOfTheSetting(t *testing.T) {
	for _, tt := range []struct {
		setting string
		values  []string
		want    []string // nil if there is no curve
	}{
		{setting: "chunk-size", values: []string{"1MiB", "512", "64KiB"}, want: []string{"512", "64KiB", "1MiB"}},
		{setting: "linger", values: []string{"1ms", "0s", "200µs"}, want: []string{"0s", "200µs", "1ms"}},
		{setting: "link-loss", values: []string{"0.1", "0", "0.02"}, want: []string{"0", "0.02", "0.1"}},
		{
			setting: "link-bandwidth",
			values:  []string{"0", "1GB", "20MB", "5MB"},
			want:    []string{"5MB", "20MB", "1GB"},
		},
		{setting: "grpc-window", values: []string{"0", "64KiB", "1MiB"}},
		{setting: "chunk-size", values: []string{"1MiB", "64KiB"}},
		{setting: "tcp-buffer", values: []string{"0", "4MiB", "1MiB", "2MiB"}, want: []string{"1MiB", "2MiB", "4MiB"}},
		{setting: "compression", values: []string{"none", "gzip", "zstd"}},
	} {
		byName := runtest.Throughputs{}
		for _, value := range tt.values {
			byName[tt.setting+"="+value] = runtest.Quiet
		}
		var got []string
		for _, c := range runtest.Summarize(runtest.Comparison(byName)).Curves {
			got = append(got, valuesOf(c)...)
		}
		assert.Equal(t, tt.want, got, "%s=%v", tt.setting, tt.values)
	}
}

func TestEachCombinationOfOtherSettingsHasItsCurve(t *testing.T) {
	byName := runtest.Throughputs{"batching=none": runtest.Quiet}
	for _, lanes := range []string{"shared", "split"} {
		for _, linger := range []string{"1ms", "2ms", "4ms"} {
			byName["batching=linger/lanes="+lanes+"/linger="+linger] = runtest.Quiet
		}
	}
	run := runtest.Comparison(byName)
	curves := runtest.Summarize(run).Curves
	require.Len(t, curves, 2)
	assert.Equal(t, map[string]string{"batching": "linger", "lanes": "split"}, curves[1].Conditions)
	assert.Equal(t, []string{"1ms", "2ms", "4ms"}, valuesOf(curves[1]))
}

func TestCurveOfSmallRequestsShowsTheCostToLargeOnes(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{
		"chunk-size=16KiB": runtest.Quiet, "chunk-size=64KiB": runtest.Quiet, "chunk-size=1MiB": runtest.Quiet,
	})
	run.Experiment.Metric = "small-p99-latency-ns"
	for i := range run.Variants {
		run.Variants[i].Config = map[string]string{"op": "put", "large-value-size": "4MiB"}
	}
	for _, trial := range run.Trials {
		trial.Response["small"] = results.Latency{Count: 1000, P99Ns: 1e6}
		trial.Response["large"] = results.Latency{Count: 100, P50Ns: 1e8}
	}
	curves := runtest.Summarize(run).Curves
	require.Len(t, curves, 1)
	assert.InEpsilon(t, 1e8, curves[0].Points[0].Metrics[curves[0].Metrics[1]].Center, 0.01)
}

// A variant that leaves the setting at its default is a point, but not one of the three that a curve takes.
func TestCurveThroughTheDefault(t *testing.T) {
	curvesOf := func(names ...string) []answer.Curve {
		byID := runtest.Throughputs{"v00": runtest.Quiet}
		variants := []results.Variant{runtest.Baseline("v00", "")}
		for _, name := range names {
			byID[name] = runtest.Quiet
			variants = append(variants, runtest.Variant(name, name))
		}
		run := runtest.New(variants, byID)
		for i := range run.Variants {
			run.Variants[i].Config = map[string]string{"tick": "100ms", "codec": "zero-copy"}
		}
		return runtest.Summarize(run).Curves
	}
	assert.Empty(t, curvesOf("tick=1ms", "tick=1s", "codec=proto"))
	curves := curvesOf("tick=1ms", "tick=1s", "tick=10ms", "codec=proto")
	require.Len(t, curves, 1)
	assert.Equal(t, []string{"1ms", "10ms", "100ms", "1s"}, valuesOf(curves[0]))
}

func TestLoadIsNotTuned(t *testing.T) {
	load := map[string]float64{"clients=1": 10, "clients=4": 40, "clients=16": 41}
	assert.False(t, onlyCurve(t, runtest.Curve(1, 0.01, load)).IsTuned)
	setting := map[string]float64{"tick=1ms": 10, "tick=4ms": 40, "tick=16ms": 41}
	assert.True(t, onlyCurve(t, runtest.Curve(1, 0.01, setting)).IsTuned)
}

// A curve and the table of variants have the same value for a variant, even if an outlier moves its
// mean.
func TestCurvesHaveTheValuesOfTheirVariants(t *testing.T) {
	summary := runtest.Summarize(runtest.Comparison(runtest.Throughputs{
		"tick=1ms": {500, 505, 495, 100},
		"tick=2ms": {1000, 1010, 990, 200},
		"tick=4ms": {700, 705, 695, 140},
	}))
	require.Len(t, summary.Curves, 1)
	for _, p := range summary.Curves[0].Points {
		e := p.Metrics[results.MetricThroughput]
		assert.InDelta(t, summary.Variant(p.Variant).Metrics[results.MetricThroughput].Center, e.Center, 0, p.Value)
		assert.True(t, e.Lo <= e.Center && e.Center <= e.Hi, "the band of %s must include its point", p.Value)
	}
}

func TestSimulatedPointsDoNotShareTheirNoise(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{
		"tick=1ms": {400, 400, 400, 400},
		"tick=2ms": {60, 110, 70, 100},
		"tick=4ms": {30, 18, 20, 26},
	})
	for i := range run.Variants {
		run.Variants[i].Config = map[string]string{"topology": "simulated"}
	}
	e := onlyCurve(t, run).Points[0].Metrics[results.MetricThroughput]
	assert.InDeltaSlice(t, []float64{400, 400}, []float64{e.Lo, e.Hi}, 1e-6)
}

// threeTicks returns a run with one curve, whose first point is v01.
func threeTicks(edits ...edit) *results.Run {
	byName := runtest.Throughputs{"tick=1ms": runtest.Quiet, "tick=2ms": runtest.Noisy, "tick=4ms": runtest.MayGain}
	return edited(runtest.Comparison(byName), edits...)
}

func TestConditionIsNotTuned(t *testing.T) {
	assert.False(t, onlyCurve(t, runtest.Plan(threeTicks(), design.Question{GroupBy: []string{"tick"}})).IsTuned)
}

func TestUnitsOfCurve(t *testing.T) {
	largeValues := func(t *results.Trial) { t.BytesPerS = t.OpsPerS * (1 << 20) }
	for _, tt := range []struct {
		name string
		edit edit
		want string
	}{
		{name: "one point has large values", edit: inTrials("v03", largeValues), want: results.MetricLeaderCPUPerMB},
		{name: "the run is about bytes", edit: judgedBy(results.MetricBytesPerSecond), want: results.MetricLeaderCPUPerMB},
		{name: "one point has no values", edit: inTrials("v03", invalidate), want: results.MetricLeaderCPU},
	} {
		assert.Contains(t, onlyCurve(t, threeTicks(tt.edit)).Metrics, tt.want, tt.name)
	}
}

func TestMetricsOfCurvePoint(t *testing.T) {
	firstPoint := func(edits ...edit) map[string]stats.Estimate {
		return onlyCurve(t, threeTicks(edits...)).Points[0].Metrics
	}
	few := inTrials("v01", setOperations(100))
	assert.NotContains(t, firstPoint(), results.MetricPeakMemory, "it was not measured")
	assert.NotContains(t, firstPoint(few), results.MetricP99, "it has too few samples")
	assert.NotContains(t, firstPoint(few, judgedBy(results.MetricP99)), results.MetricP99, "even if the curve is about it")

	bound := firstPoint(inTrials("v01", censor(results.MetricThroughput)))[results.MetricThroughput]
	assert.True(t, bound.Censored, "a band must not turn a bound into a value")
	p99 := analyze(threeTicks()).Samples("v01").Estimate(results.MetricP99)
	assert.Equal(t, p99, firstPoint()[results.MetricP99], "a percentile keeps its own interval")
}
