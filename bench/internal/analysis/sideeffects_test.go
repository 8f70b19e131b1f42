package analysis_test

import (
	"cmp"
	"math"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
)

// withCatchUp makes a run about the time that a joining node takes to catch up.
func withCatchUp(run *results.Run) {
	edited(run, configure(bothIDs, "events=join at 1s"), inTrials(bothIDs, func(t *results.Trial) { t.CatchUpS = 2 }))
}

func TestWhichSideEffectsCount(t *testing.T) {
	const p50, p99, throughput = results.MetricP50, results.MetricP99, results.MetricThroughput
	thinks := configure(bothIDs, "think-time=10ms")
	openLoop := configure(bothIDs, "rate=100")
	few := func(id string) edit { return inTrials(id, setOperations(100)) }
	for _, tt := range []struct {
		name    string
		primary string // if not the throughput
		edits   []edit
		want    []string
	}{
		{name: "the tail beside the throughput", want: []string{p99}},
		{
			name:    "the load beside a catch-up",
			primary: results.MetricCatchUp,
			edits:   []edit{withCatchUp},
			want:    []string{throughput, p99},
		},
		{
			name:    "the throughput of an open loop is given",
			primary: results.MetricCatchUp,
			edits:   []edit{withCatchUp, openLoop},
			want:    []string{p99},
		},
		{
			name:    "the median replaces the tail of a slow open loop",
			primary: results.MetricCatchUp,
			edits:   []edit{withCatchUp, openLoop, few(bothIDs)},
			want:    []string{p50},
		},
		{name: "thinking clients with enough samples", edits: []edit{thinks}, want: []string{p99}},
		{name: "too few samples of the baseline", edits: []edit{thinks, few(baselineID)}, want: []string{p50}},
		{name: "too few samples of the variant", edits: []edit{thinks, few(variantID)}, want: []string{p50}},
		{name: "without pauses, the throughput tells the median", edits: []edit{few(bothIDs)}},
		{name: "the tails are failures", edits: []edit{thinks, inTrials(bothIDs, timeOut)}, want: []string{p50}},
		{
			name:  "more clients wait longer anyway",
			edits: []edit{configure(baselineID, "clients=1"), configure(variantID, "clients=8")},
		},
		{
			name:  "tuning does not change the load",
			edits: []edit{configure(baselineID, "batching=none"), configure(variantID, "batching=greedy")},
			want:  []string{p99},
		},
		{
			name:  "a setting that only one side records does not change the load",
			edits: []edit{configure(variantID, "disk-delay=0s")},
			want:  []string{p99},
		},
		{name: "the primary metric is only a bound", edits: []edit{inTrials(variantID, censor(throughput))}},
	} {
		run := edited(pair(2, judgedBy(results.MetricAuto)), tt.edits...)
		var got []string
		for _, effect := range compare(run, cmp.Or(tt.primary, throughput)).SideEffects {
			got = append(got, effect.Metric)
		}
		assert.Equal(t, tt.want, got, tt.name)
	}
}

// A variant that has failed has no samples, but that is no reason to judge the others by their medians.
func TestFailedVariantAddsNoSideEffect(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"x=a": runtest.Quiet, "x=b": runtest.Quiet, "x=c": runtest.Quiet})
	edited(runtest.FailVariant(run, "v03", "too large"), judgedBy(results.MetricAuto), configure("", "think-time=10ms"))
	assert.Nil(t, runtest.FirstResult(run).Row(variantID).Comparison.By(results.MetricP50))
}

// The variant has twice the throughput of its baseline, and half its latency.
func TestSpeedups(t *testing.T) {
	same := analysis.Speedup{Factor: 1}
	throughput := analysis.Speedup{Metric: results.MetricThroughput, Factor: 2}
	tail := analysis.Speedup{Metric: results.MetricP99, Factor: 2}
	noValue := func(id string) edit { return inTrials(id, loseThroughput) }
	longTail := func(t *results.Trial) { t.Response = runtest.Overall(results.Latency{P99Ns: 1e9}) }
	for _, tt := range []struct {
		name               string
		edits              []edit
		primary, secondary analysis.Speedup
	}{
		{name: "better in both", primary: throughput, secondary: tail},
		{name: "a longer tail", edits: []edit{inTrials(variantID, longTail)}, primary: throughput, secondary: same},
		{
			name:      "the tail of another load is no gain",
			edits:     []edit{configure(baselineID, "value-size=1MiB")},
			primary:   throughput,
			secondary: same,
		},
		{name: "the variant has no value", edits: []edit{noValue(variantID)}, primary: same, secondary: tail},
		{name: "the baseline has no value", edits: []edit{noValue(baselineID)}, primary: same, secondary: tail},
		{
			name:      "the variant ends an overload",
			edits:     []edit{inTrials(baselineID, overload)},
			primary:   throughput,
			secondary: analysis.Speedup{Factor: math.Inf(1)},
		},
		{name: "both are overloaded", edits: []edit{inTrials(bothIDs, overload)}, primary: throughput, secondary: tail},
	} {
		run := runtest.Comparison(runtest.Throughputs{"x=a": {1000}, "x=b": {2000}})
		primary, secondary := analyze(edited(runtest.WithMetric(results.MetricAuto, run), tt.edits...)).Speedups(variantID)
		assert.Equal(t, tt.primary, primary, tt.name)
		assert.Equal(t, tt.secondary, secondary, tt.name)
	}
}
