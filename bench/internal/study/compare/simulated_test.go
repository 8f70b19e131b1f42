package compare_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/export"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/studytest"
)

// simulated returns a comparison in which every repetition of a variant has exactly the same throughput.
func simulated(opsPerS map[string]float64) *results.Run {
	throughputs := runtest.Throughputs{}
	for name, x := range opsPerS {
		throughputs[name] = []float64{x, x, x, x}
	}
	run := runtest.Comparison(throughputs)
	for i := range run.Variants {
		run.Variants[i].Config = map[string]string{"topology": "simulated"}
	}
	return run
}

func TestSimulatedVerdicts(t *testing.T) {
	for _, tt := range []struct {
		opsPerS map[string]float64
		want    string
	}{
		{opsPerS: map[string]float64{"a=x": 1000, "a=y": 2000}, want: "Use a=y"},
		{opsPerS: map[string]float64{"a=x": 1000, "a=y": 500}, want: "Keep a=x"},
		{opsPerS: map[string]float64{"a=x": 1000, "a=y": 1000, "a=z": 2000}, want: "Use a=z"},
		{
			opsPerS: map[string]float64{"a=1": 1000, "a=2": 2000, "a=3": 1000},
			want:    "Use a=2. Its throughput is 2.0x as high as with 1",
		},
		{opsPerS: map[string]float64{"clients=1": 1000, "clients=2": 1000}, want: "Throughput saturates"},
		{opsPerS: map[string]float64{"a=x": 1000, "a=y": 1000}, want: "Keep a=x: .* within 1%"},
		{opsPerS: map[string]float64{"a=x": 1000, "a=y": 1060}, want: "Keep a=x: .* 6% higher"},
		{opsPerS: map[string]float64{"a=x": 1000, "a=y": 970}, want: "Keep a=x. .* 3% lower"},
		{opsPerS: map[string]float64{"tls=off": 1000, "tls=on": 1000}, want: "Throughput is .* with tls=on"},
		{opsPerS: map[string]float64{"read=linearizable": 1000, "read=stale": 500}, want: "Trade-off"},
		{opsPerS: map[string]float64{"read=follower": 500, "read=linearizable": 1000}, want: "Use read=linearizable"},
		{
			opsPerS: map[string]float64{"a=w": 1000, "a=x": 1000, "a=y": 2000, "a=z": 2001},
			want:    "Use a=y. It has 2.0x the throughput of w",
		},
		{
			opsPerS: map[string]float64{"a=1": 500, "a=2": 1000, "a=3": 1000, "a=4": 1000},
			want:    "Use a=2. ",
		},
	} {
		r := studytest.Report(simulated(tt.opsPerS))
		conclusion := r.Conclusions()[0].Text
		assert.Regexp(t, "^"+tt.want, conclusion)
		assert.NotContains(t, conclusion, "CPU")
		assert.Equal(t, 1, strings.Count(page.Digest(r).Text(), "computing takes no time"), conclusion)
		assert.Zero(t, r.Findings.Repetitions, conclusion)

		var output strings.Builder
		require.NoError(t, export.WriteJSON(&output, []*report.Report{r}), conclusion)
		require.NoError(t, page.Full(r).WriteHTML(&output), conclusion)
		assert.NotRegexp(t, `NaN|Inf\b`, output.String(), conclusion)
		assert.Equal(t, 2, strings.Count(output.String(), "computing takes no time"), "once in each format")
	}
}

func TestMeasurementAndSimulationHaveTheirOwnConclusions(t *testing.T) {
	e := studytest.LoadExperiment(t, "load")
	e.Measure.Repetitions = 4
	require.NoError(t, e.Set("link-delay", "1ms"))
	require.NoError(t, e.SetVary("topology", []string{"multi-process", "simulated"}))
	require.NoError(t, e.SetVary("batching", []string{"greedy", "none"}))
	e.Metric = results.MetricThroughput
	opsPerS := map[string]float64{"v01": 200, "v02": 100, "v03": 400, "v04": 400, "v05": 200, "v06": 400}
	run := runtest.EditTrials(studytest.Simulate(t, e, 1), "", func(t *results.Trial) { t.OpsPerS = opsPerS[t.Variant] })

	text := strings.Join(strings.Fields(page.Digest(studytest.Report(run)).Text()), " ")
	assert.Contains(t, text, "topology=multi-process, in real time: => Keep batching=greedy")
	assert.Contains(t, text, "topology=simulated: => Keep batching=greedy: nothing beats it")
	assert.Contains(t, text, "cores=2 for a simulated node")
	assert.NotContains(t, text, "computing")
}

func TestPageOfBatching(t *testing.T) {
	run := studytest.Simulate(t, studytest.LoadExperiment(t, "batching"), 1)
	r := studytest.Report(runtest.EditTrials(run, "", func(trial *results.Trial) {
		entries := uint64(len(run.Variant(trial.Variant).Params["append-count"]))
		trial.Counters = map[string]uint64{results.CounterAppends: 1, results.CounterAppendEntries: entries}
	}))
	require.NotEmpty(t, r.Findings.Stats)
	assert.NotContains(t, r.Findings.Stats[0].Subject, "append-count", "the page leads with a baseline")

	var document strings.Builder
	require.NoError(t, page.Full(r).WriteHTML(&document))
	assert.Contains(t, document.String(), "<h3>Log entries per Raft append</h3>")
}
