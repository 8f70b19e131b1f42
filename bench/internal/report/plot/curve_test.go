package plot_test

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

const adviceOfCurveReport = `Keep chunk-size=1MiB\. With 4KiB, throughput is 75% lower\.`

func TestCurveInAllFormats(t *testing.T) {
	r := reporttest.CurveReport()
	outputs := reporttest.RenderBoth(t, r)
	outputs["JSON"] = reporttest.RenderJSON(t, r)
	for format, output := range outputs {
		assert.Regexp(t, adviceOfCurveReport, output, format)
	}
	assert.Regexp(t, "=> "+adviceOfCurveReport, outputs["text"])
	assert.Regexp(t, `chunk-size ops/s change 95% CI MB/s .* advice `+
		`4KiB 1\S+ █\S+ -75% .* avoid 16KiB .* avoid 256KiB .* equivalent .* as good 1MiB .* baseline .* keep`,
		outputs["text"])
	for line := range strings.Lines(reporttest.RenderText(t, r)) {
		assert.LessOrEqual(t, utf8.RuneCountInString(line), doc.TextWidth+1, line)
	}

	var doc struct{ Curves []answer.Curve }
	require.NoError(t, json.Unmarshal([]byte(outputs["JSON"]), &doc))
	require.Len(t, doc.Curves, 1)
	for i, p := range r.Summary.Curves[0].Points {
		assert.Equal(t, p.Metrics, doc.Curves[0].Points[i].Metrics)
	}
}

// The y axis starts at zero and covers the whole band, and the x axis suits the values.
func TestCurveChart(t *testing.T) {
	r := reporttest.CurveReport()
	sections := plot.CurveSections(r, false)
	require.Len(t, sections, 1)
	charts := reporttest.ChartsOf(sections[0].Blocks)
	require.Len(t, charts, 3, "there are too few samples for p99")
	assert.Contains(t, reporttest.RenderHTML(t, r), ">chunk-size, log scale</text>")

	curve := &r.Summary.Curves[0]
	metric := results.MetricByKey(results.MetricBytesPerSecond)
	require.Equal(t, metric.Key, curve.Metrics[0])
	wide := curve.Points[1].Metrics[metric.Key]
	wide.Hi = 900e6
	curve.Points[1].Metrics[metric.Key] = wide
	draw := func() *chart.Chart { return reporttest.ChartsOf(plot.CurveSections(r, false)[0].Blocks)[0] }
	c := draw()
	assert.Zero(t, c.Y.At(0))
	assert.GreaterOrEqual(t, c.Y.At(1), wide.Hi)
	assert.True(t, c.X.IsLog(), "the values grow by factors")
	assert.True(t, c.Series[0].Band)
	for i, p := range curve.Points {
		assert.Equal(t, p.Metrics[metric.Key], c.Series[0].Points[i].Y)
	}

	for i := range curve.Points {
		curve.Points[i].X = float64(i + 1)
	}
	assert.False(t, draw().X.IsLog())
}

func TestSweepOfTwoSettingsHasOneChart(t *testing.T) {
	sweep := func(sizes ...string) []doc.Section {
		b := runtest.NewBuilder(3, results.ExperimentInfo{
			Axes: []string{"value-size", "chunk-size"}, Metric: "ops/s", Repetitions: 6, DurationS: 1,
		})
		for _, size := range sizes {
			baseline := b.AddMeasured(100, 1e6, "value-size="+size, "chunk-size=16KiB")
			baseline.Baseline = true
			b.AddMeasured(200, 1e6, "value-size="+size, "chunk-size=64KiB")
			b.AddMeasured(300, 1e6, "value-size="+size, "chunk-size=256KiB")
		}
		b.AddTrials()
		return plot.CurveSections(reporttest.NewReport(b.Run), false)
	}
	sections := sweep("4KiB", "256KiB", "4MiB")
	require.Len(t, sections, 1)
	assert.Equal(t, "By chunk-size", sections[0].Title)
	c := reporttest.ChartsOf(sections[0].Blocks)[0]
	require.Len(t, c.Series, 3)
	assert.Contains(t, c.Y.Title, "MB/s")
	assert.Regexp(t, "4 ?MiB", c.Legend[2].Text)
	assert.True(t, c.Y.IsLog(), "the smallest values would lie on the x axis")

	assert.False(t, reporttest.ChartsOf(sweep("1MiB", "2MiB")[0].Blocks)[0].Y.IsLog())
	assert.Len(t, sweep("1KiB", "2KiB", "3KiB", "4KiB", "5KiB", "6KiB", "7KiB"), 2, "no two lines look the same")
}

// Curves over the load must not push the comparison of topologies off the top of the page.
func TestPageCollapsesSideCurves(t *testing.T) {
	page := reporttest.RenderHTML(t, reporttest.TopologyReport())
	assert.Regexp(t, `(?s)id="variants".*<summary>Curves \(\d\)</summary>\s*<section [^>]+"curve-1">`, page)
	assert.NotContains(t, reporttest.RenderHTML(t, reporttest.CurveReport()), "<summary>Curves")
}

func TestThroughputOfASaturatedSimulatedCPUIsAtMost(t *testing.T) {
	withCPU := func(kind results.ResourceKind, busy float64) *report.Report {
		run := runtest.ChunkSizes()
		for i := range run.Trials {
			run.Trials[i].Utilization = results.Utilizations{{Resource: results.Resource{Kind: kind}, Busy: busy}}
		}
		return reporttest.NewReport(run)
	}
	r := withCPU(results.ResourceNodeCPU, 0.99)
	for format, output := range reporttest.RenderBoth(t, r) {
		assert.Regexp(t, `at most 2\d\d`, output, format)
		assert.Contains(t, output, "Keep chunk-size=1MiB.", format)
	}
	assert.Contains(t, reporttest.RenderJSON(t, r), `"optimistic"`)
	assert.Equal(t, "ops/s, MB/s", reporttest.ReadCSV(t, r.Run)[0]["at most"])

	for _, exact := range []*report.Report{withCPU(results.ResourceNodeCPU, 0.5), withCPU(results.ResourceCPU, 0.99)} {
		assert.NotContains(t, reporttest.RenderText(t, exact), "at most")
		for _, row := range exact.Answer.Results[0].Rows {
			assert.Equal(t, row.Advice, r.Answer.Row(row.Variant).Advice)
		}
	}
}
