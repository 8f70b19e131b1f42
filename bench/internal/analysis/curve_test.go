package analysis_test

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
)

func onlyCurve(t *testing.T, run *results.Run) analysis.Curve {
	t.Helper()
	curves := analysis.Summarize(run).Curves
	require.Len(t, curves, 1)
	return curves[0]
}

func valuesOf(c analysis.Curve) []string {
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
		for _, c := range analysis.Summarize(runtest.Comparison(byName)).Curves {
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
	curves := analysis.Summarize(run).Curves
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
	curves := analysis.Summarize(run).Curves
	require.Len(t, curves, 1)
	assert.InEpsilon(t, 1e8, curves[0].Points[0].Metrics[curves[0].Metrics[1]].Center, 0.01)
}

// A variant that leaves the setting at its default is a point, but not one of the three that a curve takes.
func TestCurveThroughTheDefault(t *testing.T) {
	curvesOf := func(names ...string) []analysis.Curve {
		byID := runtest.Throughputs{"v00": runtest.Quiet}
		variants := []results.Variant{runtest.Baseline("v00", "")}
		for _, name := range names {
			byID[name] = runtest.Quiet
			variants = append(variants, runtest.Variant(name, name, "v00"))
		}
		run := runtest.New(variants, byID)
		for i := range run.Variants {
			run.Variants[i].Config = map[string]string{"tick": "100ms", "codec": "zero-copy"}
		}
		return analysis.Summarize(run).Curves
	}
	assert.Empty(t, curvesOf("tick=1ms", "tick=1s", "codec=proto"))
	curves := curvesOf("tick=1ms", "tick=1s", "tick=10ms", "codec=proto")
	require.Len(t, curves, 1)
	assert.Equal(t, []string{"1ms", "10ms", "100ms", "1s"}, valuesOf(curves[0]))
}

func TestSlopesDescendFromTheBest(t *testing.T) {
	speeds := map[string]float64{
		"chunk-size=4KiB": 700, "chunk-size=64KiB": 970, "chunk-size=1MiB": 1000, "chunk-size=4MiB": 800,
	}
	for _, metric := range []string{"ops/s", "p99-latency-ns"} {
		run := runtest.Curve(1, 0.01, speeds)
		run.Experiment.Metric = metric
		c := onlyCurve(t, run)
		var good []bool
		for _, p := range c.Points {
			good = append(good, p.IsGood)
		}
		assert.Equal(t, []bool{false, true, true, false}, good, metric)
		assert.Equal(t, "1MiB", c.Point(c.Peak).Value, metric)
		require.Len(t, c.Slopes, 2, metric)
		assert.Equal(t, "4KiB", c.Point(c.Slopes[0].Comparison.Variant).Value, metric)
		assert.Equal(t, "4MiB", c.Point(c.Slopes[1].Comparison.Variant).Value, metric)
	}

	run := runtest.Curve(1, 0.01, speeds)
	runtest.FailVariant(run, "v01", "out of memory") // chunk-size=1MiB
	c := onlyCurve(t, run)
	assert.Equal(t, "64KiB", c.Point(c.Peak).Value)

	load := onlyCurve(t, runtest.Curve(1, 0.01, map[string]float64{"clients=1": 10, "clients=4": 40, "clients=16": 41}))
	assert.Empty(t, load.Peak, "the load is not tuned")
}

// writes describes the writes of a variant. Durations are in nanoseconds.
type writes struct{ messages, batchCount, queue, leaderCPU, extraBytes, linkBusy, diskBusy float64 }

func (w writes) record(t *results.Trial) {
	const count = 1000
	latency := 1e9 / t.OpsPerS
	client := results.ClientTime{Count: count, MeanNs: latency}
	t.Processes = map[string]results.Process{"node1": {CPUS: w.leaderCPU * float64(t.Operations) / 1e9}}
	t.Counters = map[string]uint64{results.CounterWireBytes: 2 * uint64(1000+w.extraBytes) * t.Operations}
	t.Utilization = results.Utilizations{
		{Resource: results.Resource{Kind: results.ResourceLink}, Busy: w.linkBusy},
		{Resource: results.Resource{Kind: results.ResourceDiskBandwidth}, Busy: w.diskBusy},
	}
	t.Stages = &results.Stages{
		Leader: 1,
		OnLeader: map[string]results.Distribution{
			"frame_bytes":           {Count: uint64(2 * count * w.messages)},
			"commands_per_proposal": {Count: count, Mean: w.batchCount},
		},
		Writes: &results.Breakdown{
			Count: count, Stages: []string{"queue"}, Mean: []float64{w.queue}, Response: client, Service: client,
		},
	}
}

// A slope gets a cause only if both the settings and the measurements support it.
func TestCausesOfSlopes(t *testing.T) {
	// The best variant takes 1 ms per write, and the worst 4 ms.
	best := writes{messages: 2, batchCount: 8, queue: 1e5, leaderCPU: 5e5}
	unary := map[string]string{"peer-transport": "unary"}
	linger := map[string]string{"batching": "linger"}
	for name, tt := range map[string]struct {
		config map[string]string
		worst  writes
		want   analysis.Cause
	}{
		"saturated link": {
			worst: writes{messages: 8, leaderCPU: 2e6, extraBytes: 3000, linkBusy: 1},
			want:  analysis.CauseWireBytes,
		},
		"many cores": {
			config: map[string]string{"topology": "simulated", "cores": "8"},
			worst:  writes{messages: 2, leaderCPU: 2e6},
			want:   analysis.CauseStage,
		},
		"saturated disk":         {worst: writes{messages: 2, leaderCPU: 2e6, diskBusy: 1}, want: analysis.CauseStage},
		"unary":                  {config: unary, worst: writes{messages: 8}, want: analysis.CauseRoundTrips},
		"unary, slower messages": {config: unary, worst: writes{messages: 3}, want: analysis.CauseStage},
		"streamed, no more CPU":  {worst: writes{messages: 8, leaderCPU: 6e5}, want: analysis.CauseStage},
		"messages":               {worst: writes{messages: 8, leaderCPU: 2e6}, want: analysis.CauseMessages},
		"batches":                {worst: writes{messages: 8, batchCount: 2, leaderCPU: 2e6}, want: analysis.CauseBatches},
		"CPU":                    {worst: writes{messages: 2, leaderCPU: 2e6}, want: analysis.CauseCPU},
		"linger":                 {config: linger, worst: writes{queue: 2.8e6}, want: analysis.CauseLinger},
		"linger, short wait":     {config: linger, worst: writes{queue: 2e5}, want: analysis.CauseStage},
	} {
		run := runtest.Curve(1, 0.01, map[string]float64{"linger=1ms": 1000, "linger=2ms": 500, "linger=4ms": 250})
		for i := range run.Variants {
			v := &run.Variants[i]
			v.Config["nodes"] = "3"
			maps.Copy(v.Config, v.Params)
			maps.Copy(v.Config, tt.config)
		}
		for _, trial := range runtest.TrialsOf(run, "v01") {
			best.record(trial)
		}
		for _, trial := range runtest.TrialsOf(run, "v03") {
			tt.worst.record(trial)
		}
		c := onlyCurve(t, run)
		require.Len(t, c.Slopes, 1, name)
		assert.Equal(t, tt.want, c.Slopes[0].Cause, name)
		assert.InDelta(t, best.messages, c.Slopes[0].Best.Messages, 1e-9, name)
	}
}

// A curve and the table of variants have the same value for a variant, even if an outlier moves its
// mean.
func TestCurvesHaveTheValuesOfTheirVariants(t *testing.T) {
	summary := analysis.Summarize(runtest.Comparison(runtest.Throughputs{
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
