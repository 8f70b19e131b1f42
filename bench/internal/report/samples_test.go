package report

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

func TestPercentilesNeedSamples(t *testing.T) {
	for _, tt := range []struct {
		opsPerS  float64
		columns  []string // from 4 s
		overTime []string // from intervals of 0.1 s
	}{
		{opsPerS: 4, overTime: []string{"max"}},
		{opsPerS: 100, columns: []string{"p50"}, overTime: []string{"max"}},
		{opsPerS: 300, columns: []string{"p50", "p99"}, overTime: []string{"p50", "max"}},
		{opsPerS: 20e3, columns: []string{"p50", "p99"}, overTime: []string{"p50", "p99", "max"}},
	} {
		r := newReport(runAt(tt.opsPerS))
		for _, name := range []string{"p50", "p99"} {
			want := slices.Contains(tt.columns, name)
			assert.Equal(t, want, strings.Contains(renderText(t, r), name), "%s, %v", name, tt)
			assert.Equal(t, want, strings.Contains(renderJSON(t, r), `"`+name+"-latency-ns"), "%s, %v", name, tt)
		}
		assert.Equal(t, tt.columns != nil, percentileChart(r) != nil, tt)
		assert.Equal(t, tt.columns != nil, histogramChart(r) != nil, tt)
		charts := timeSeriesCharts(r.Run, "v01")
		assert.Equal(t, tt.overTime, legendTexts(charts[len(charts)-1].Legend), tt)
	}
}

func TestPrimaryMetricWithFewSamplesGetsAWarning(t *testing.T) {
	run := runAt(100)
	run.Experiment.Metric = results.MetricP99
	assert.Regexp(t, `variant p99 .* p99 was computed from \d{3} requests, but needs 1000 .* --duration [34]s`,
		unwrap(renderText(t, newReport(run))))

	run = runAt(300)
	run.Experiment.Metric = results.MetricP99
	assert.NotContains(t, renderText(t, newReport(run)), "rests on")
}

func TestSharesOfAProfileNeedSamples(t *testing.T) {
	r := profiledReport(func(_, variant *results.Trial) {
		variant.LeaderProfile.Layers[results.LayerRaft] = 9
		variant.LeaderProfile.Functions[0].Flat = 9
	})
	assert.Equal(t, []string{"Raft and its log", "4 µs", "40%", "–", "–"}, layersTable(r).Rows[1][:5])
	assert.Len(t, r.Summary.Profiles.Leaders[1].Flat, 1)
}

// During an outage, the throughput is zero and there is no latency to draw.
func TestLatencyIsNotDrawnAcrossAnOutage(t *testing.T) {
	r := newReport(runAt(20e3))
	series := r.Run.TrialsOf("v01", results.TrialMeasured)[0].Series
	series[3] = results.Point{OffsetS: series[3].OffsetS}
	const brokenLine = `class="line[^"]*" d="M[^"]*M`
	charts := timeSeriesCharts(r.Run, "v01")
	assert.NotRegexp(t, brokenLine, string(charts[0].HTML()))
	assert.Regexp(t, brokenLine, string(charts[1].HTML()))
}
