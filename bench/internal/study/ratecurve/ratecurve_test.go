package ratecurve_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/export"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/golden"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/texttest"
)

// twoCurves has rates out of order, two overloaded points and one that failed.
func twoCurves() *report.Report {
	b := runtest.NewBuilder(1, results.ExperimentInfo{
		Name: "load", Axes: []string{"rate", "batching"}, Metric: results.MetricAuto,
		Repetitions: 4, DurationS: 5,
	})
	b.AddMeasured(12000, 2e9, "rate=200000", "batching=greedy")
	b.AddMeasured(1000, 4e5, "rate=1000", "batching=greedy")
	b.AddMeasured(8000, 9e5, "rate=8000", "batching=greedy")
	b.AddMeasured(5000, 2e9, "rate=200000", "batching=none")
	b.AddMeasured(1000, 6e5, "rate=1000", "batching=none")
	b.AddMeasured(5000, 1e9, "rate=8000", "batching=none")
	b.AddTrials()
	for _, id := range []string{"v01", "v06"} {
		runtest.EditTrials(b.Run, id, func(t *results.Trial) {
			t.Overloaded = true
			for i := range t.Series { // a growing queue is no reason to warn of drift
				t.Series[i].P50Ns *= int64(i + 1)
			}
		})
	}
	runtest.Plan(b.Run, design.Question{Kind: results.RunRateCurve})
	r := &report.Report{Run: runtest.FailVariant(b.Run, "v04", "node 1 exited")}
	all.Analyze(r)
	return r
}

func TestSummary(t *testing.T) {
	r := twoCurves()
	summary := r.Summary
	require.Len(t, r.Answer.Results, 2)
	for i, want := range [][]string{{"v02", "v03", "v01"}, {"v05", "v06", "v04"}} {
		curve := r.Answer.Results[i]
		assert.Equal(t, answer.Described, curve.Kind)
		assert.Equal(t, want, curve.Variants())
		assert.Empty(t, curve.Best)
		assert.Empty(t, curve.Comparisons())
	}
	assert.Empty(t, summary.Curves, "they would recommend a rate")
	assert.Empty(t, summary.Warnings)

	overloaded := summary.Variant("v01").Metrics
	assert.True(t, overloaded[results.MetricP50].Censored)
	assert.False(t, overloaded[results.MetricThroughput].Censored)
	assert.False(t, summary.Variant("v03").Metrics[results.MetricP99].Censored)
}

func TestChart(t *testing.T) {
	r := twoCurves()
	for _, metric := range []string{results.MetricP50, results.MetricP99} {
		c := plot.Saturation(r, metric)
		require.Len(t, c.Series, 2)
		points := c.Series[0].Points
		require.Len(t, points, 3)
		assert.InEpsilon(t, 12000, points[2].X, 0.1, "the achieved rate")
		assert.Equal(t, r.Variant("v01").Metrics[metric], points[2].Y)
		assert.True(t, points[2].Hollow)
		assert.False(t, points[1].Hollow)

		var document strings.Builder
		require.NoError(t, page.Full(r).WriteHTML(&document))
		assert.Contains(t, document.String(), c.Title)
	}
}

func TestOutput(t *testing.T) {
	r := twoCurves()
	var out strings.Builder
	require.NoError(t, page.Digest(r).WriteText(&out))
	texttest.CheckNarrow(t, page.Digest(r))
	require.NoError(t, export.WriteCSV(&out, []*report.Report{r}))
	golden.Check(t, "testdata/curves.txt", out.String())
}

func TestConclusionIsTheHighestSustainedRate(t *testing.T) {
	r := twoCurves()
	assert.Regexp(t, `^The highest sustained rate was 8k ops/s, with a p99 of \S+ ms\.$`, r.Conclusions()[0].Statement())
	assert.Equal(t, "8k", r.Findings.Stats[0].Value)

	// A rate at which many requests fail is not sustained, and neither is any above it.
	runtest.EditTrials(r.Run, "v02", func(t *results.Trial) { t.Errors = t.Operations / 5 })
	all.Analyze(r)
	assert.Equal(t, "The lowest rate, 1k ops/s, was not sustained.", r.Findings.Results[0].Text)
}

func TestRateAtTheLimitOfASimulatedCPUIsNotSustained(t *testing.T) {
	const doubt = "was 1k ops/s, with a p99 of"
	for busy, want := range map[float64]int{0.5: 0, 0.98: 1} {
		r := twoCurves()
		for _, id := range []string{"v01", "v03"} { // the first is overloaded, which says enough
			runtest.EditTrials(r.Run, id, func(t *results.Trial) {
				t.Utilization = results.Utilizations{{Resource: results.Resource{Kind: results.ResourceNodeCPU}, Busy: busy}}
			})
		}
		all.Analyze(r)
		assert.Equal(t, want, strings.Count(r.Conclusions()[0].Statement(), doubt))
		assert.Equal(t, want, strings.Count(r.Conclusions()[0].Statement(), "A real node may not sustain 8k ops/s"))
	}
}
