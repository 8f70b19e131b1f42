package plot_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

// uniformHistogram has n latencies that are spread evenly up to longest.
func uniformHistogram(n int, longest time.Duration, failed uint64) *results.Histogram {
	h := load.NewHistogram()
	for i := range n {
		h.Record(longest*time.Duration(i+1)/time.Duration(n), 1)
	}
	return results.NewHistogram(h, failed)
}

// percentilesOf returns what a trial with a histogram records besides it.
func percentilesOf(h *results.Histogram) results.Latency {
	at := func(quantile float64) int64 { return int64(h.Quantile(quantile)) }
	return results.Latency{
		Count: h.Count(), P50Ns: at(0.5), P90Ns: at(0.9), P99Ns: at(0.99), P999Ns: at(0.999), MaxNs: h.MaxNs,
	}
}

func setHistogram(t *results.Trial, h *results.Histogram) {
	t.Histograms[results.AllOperations] = h
	t.Response[results.AllOperations] = percentilesOf(h)
}

// uniformReport has one variant for each of the given latencies, of which the first is the baseline.
// Each of its four trials has 2,500 latencies that are spread evenly up to that one.
func uniformReport(longest ...time.Duration) *report.Report {
	b := runtest.NewBuilder(1, results.ExperimentInfo{
		Name: "uniform", Axes: []string{"codec"}, Repetitions: 4, DurationS: 1,
	})
	for i, latency := range longest {
		v := b.AddMeasured(1e9/latency.Seconds()/1e8, float64(latency)/2, fmt.Sprint("codec=c", i))
		v.Baseline = i == 0
	}
	b.AddTrials()
	for i, v := range b.Run.Variants {
		h := uniformHistogram(2500, longest[i], 0)
		for _, t := range b.Run.TrialsOf(v.ID, results.TrialMeasured) {
			setHistogram(t, h)
		}
	}
	return reporttest.NewReport(b.Run)
}

func TestPercentileChart(t *testing.T) {
	r := uniformReport(4*time.Millisecond, 9*time.Millisecond)
	c := plot.PercentileChart(r)
	require.NotNil(t, c)
	assert.Equal(t, chart.Tick{Value: 3, Label: "99.9%"}, c.X.Ticks[len(c.X.Ticks)-1], "four trials have 10,000 samples")
	assert.InDelta(t, 10e6, c.Y.At(1), 1)
	assert.Equal(t, []string{"codec=c0 (baseline)", "codec=c1"}, reporttest.LegendTexts(c.Legend))
	assert.NotEqual(t, c.Series[0].Style, c.Series[1].Style)
	assert.Empty(t, c.Takeaway, "the lines say it all")
	assert.Contains(t, c.Caption, "Closed loop")

	p90 := c.Series[0].Points[plot.StepsPerNine]
	assert.InDelta(t, 1, p90.X, 0)
	assert.InEpsilon(t, 3.6e6, p90.Y.Center, 0.01)

	for i := range r.Run.Variants {
		r.Run.Variants[i].Config["rate"] = "500"
	}
	all.Analyze(r)
	assert.Contains(t, plot.PercentileChart(r).Caption, "Open loop at 500 ops/s")
}

// Failed requests are the slowest of all, so a line must not pass off the others as the whole tail.
func TestPercentileChartEndsAtFailures(t *testing.T) {
	for name, tt := range map[string]struct {
		failingTrials int
		nines         float64
		takeaway      string
	}{
		"all trials":         {4, 1, "With codec=c1, 10% of the requests failed, so there is no p99."},
		"half of the trials": {2, 1.3, "With codec=c1, 5% of the requests failed, so there is no p99."},
	} {
		run := uniformReport(4*time.Millisecond, 9*time.Millisecond).Run
		for _, trial := range run.TrialsOf("v02", results.TrialMeasured)[:tt.failingTrials] {
			setHistogram(trial, uniformHistogram(2250, 9*time.Millisecond, 250))
		}
		c := plot.PercentileChart(reporttest.NewReport(run))
		end := c.Series[1].Points[len(c.Series[1].Points)-1]
		assert.Equal(t, "codec=c1, slowest: 9 ms", end.Tooltip, name)
		assert.InDelta(t, tt.nines, end.X, 0.05, name)
		assert.Equal(t, tt.takeaway, c.Takeaway, name)
	}
}

// Without a chosen metric, a mix of sizes at a fixed rate is judged by its small requests, as with --explain.
func TestLatencyChartsShowWhatWasJudged(t *testing.T) {
	r := uniformReport(9*time.Millisecond, 20*time.Millisecond)
	for i, v := range r.Run.Variants {
		maps.Copy(v.Config, map[string]string{"rate": "400", "large-value-size": "1MiB", "large-value-ratio": "0.01"})
		for _, trial := range r.Run.TrialsOf(v.ID, results.TrialMeasured) {
			for op, longest := range map[string]time.Duration{"small": 8 * time.Millisecond >> i, "large": 9e6} {
				trial.Histograms[op] = uniformHistogram(1000, longest, 0)
				trial.Response[op] = percentilesOf(trial.Histograms[op])
			}
		}
	}
	reporttest.Replan(r)
	require.Equal(t, "small-"+results.MetricP99, r.Answer.Results[0].DecidingMetric())
	assert.Contains(t, plot.PercentileChart(r).X.Title, "percentile of small requests")
}

func TestLatencyChartsFollowTheMetricsOperationType(t *testing.T) {
	r := uniformReport(9 * time.Millisecond)
	r.Run.Experiment.Metric = "get-p99-latency-ns"
	r.Run.Variants[0].Config["op"] = "mixed"
	for _, trial := range r.Run.TrialsOf("v01", results.TrialMeasured) {
		trial.Histograms["get"] = uniformHistogram(1000, time.Millisecond, 0)
		trial.Response["get"] = percentilesOf(trial.Histograms["get"])
	}
	reporttest.Replan(r)
	c := plot.PercentileChart(r)
	assert.Contains(t, c.X.Title, "percentile of gets")
	assert.Equal(t, "99%: 990 µs", c.Series[0].Points[2*plot.StepsPerNine].Tooltip)
}

func TestSelectionKeepsBaselineAndOutliers(t *testing.T) {
	const ms = time.Millisecond
	c := plot.PercentileChart(uniformReport(5*ms, 5*ms, 5*ms, 5*ms, 5*ms, 5*ms, 5*ms, 40*ms, ms))
	assert.Len(t, c.Legend, chart.MaxSeries)
	assert.Subset(t, reporttest.LegendTexts(c.Legend), []string{"codec=c0 (baseline)", "codec=c7", "codec=c8"})
	assert.Contains(t, c.Caption, "6 of 9 variants")
}

func TestHistogramChart(t *testing.T) {
	c := plot.HistogramChart(uniformReport(4*time.Millisecond, 9*time.Millisecond))
	require.NotNil(t, c)
	assert.Equal(t, "Latency histogram with codec=c0", c.Title)
	assert.InDelta(t, 4e6, c.X.At(1), 1)

	require.Len(t, c.Bins, plot.MaxBins)
	for _, bin := range c.Bins {
		assert.InEpsilon(t, 1.0/plot.MaxBins, bin.Height, 0.03, bin.Tooltip)
	}
}

func TestHistogramMarksAndReachesEveryStatedPercentile(t *testing.T) {
	for _, tail := range []time.Duration{20 * time.Millisecond, time.Second} { // on a linear and a log axis
		h := load.NewHistogram()
		h.Record(2*time.Millisecond, 2490)
		h.Record(tail, 10)
		run := uniformReport(time.Millisecond).Run
		for _, trial := range run.TrialsOf("v01", results.TrialMeasured) {
			setHistogram(trial, results.NewHistogram(h, 0))
		}
		r := reporttest.NewReport(run)

		var want, got []string
		for _, name := range []string{"p50", "p90", "p99", "p99.9"} {
			percentiles := results.Percentiles(results.AllOperations)
			metric := percentiles[slices.IndexFunc(percentiles, func(m *results.Metric) bool { return m.Name == name })]
			want = append(want, name+" "+tables.MetricCell(r.Variant("v01"), metric.Key).Text)
		}
		c := plot.HistogramChart(r)
		for _, callout := range c.Callouts {
			got = append(got, callout.Label)
			assert.LessOrEqual(t, callout.X, c.X.At(1), callout.Label)
		}
		assert.Equal(t, want, got)
		assert.Equal(t, tail == time.Second, c.X.IsLog())
	}
}

func TestLatencyChartsRequireHistograms(t *testing.T) {
	run, err := rundir.Read(reporttest.ReferenceRun)
	require.NoError(t, err)
	r := reporttest.NewReport(run)
	for _, v := range report.WorkingVariants(r) {
		require.NotNil(t, v.Latency)
		assert.Equal(t, v.Samples, v.Latency.Count())
	}
	assert.Contains(t, reporttest.RenderJSON(t, r), `"buckets": "`)

	for i := range run.Trials {
		run.Trials[i].Histograms = nil
	}
	r = reporttest.NewReport(run)
	assert.Nil(t, plot.PercentileChart(r))
	assert.Nil(t, plot.HistogramChart(r))
}

func TestSaturationChart(t *testing.T) {
	b := runtest.NewBuilder(1, results.ExperimentInfo{
		Name: "load", Axes: []string{"clients"}, Repetitions: 4, DurationS: 1,
	})
	b.AddMeasured(41e3, 3e6, "clients=256")
	b.AddMeasured(4e3, 2e5, "clients=1")
	b.AddMeasured(41e3, 1e6, "clients=16")
	b.AddTrials()
	r := reporttest.NewReport(b.Run)
	r.Variant("v01").Metrics[results.MetricThroughput] = stats.Estimate{Center: 41e3, Lo: 30e3, Hi: 75e3, N: 4}

	c := plot.Saturation(r, results.MetricP99)
	require.NotNil(t, c)
	points := chart.Points(c.Series)
	require.Len(t, points, 3)
	for i, clients := range []string{"1", "16", "256"} {
		assert.Equal(t, clients, points[i].Label)
	}
	assert.Equal(t, []float64{30e3, 41e3, 75e3}, []float64{points[2].XLo, points[2].X, points[2].XHi})
	assert.GreaterOrEqual(t, c.X.At(1), 75e3)
	assert.Contains(t, plot.HistogramChart(r).Title, "16 clients", "the histogram is that of the saturated cluster")

	assert.Nil(t, plot.Saturation(reporttest.ChunkSizeReport(), results.MetricP99), "the load does not vary")
}

func TestStageChart(t *testing.T) {
	r := uniformReport(4 * time.Millisecond)
	assert.Empty(t, plot.StageCharts(r))
	setStages := func(means ...float64) {
		for _, trial := range r.Run.TrialsOf("v01", results.TrialMeasured) {
			client := results.ClientTime{Count: 1000, MeanNs: 4e6, SlowestNs: 40e6}
			trial.Stages.Writes = &results.Breakdown{
				Count:    1000,
				Stages:   []string{"queue", "disk"},
				Mean:     means,
				Slowest:  []float64{10 * means[1], 10 * means[0]},
				Response: client,
				Service:  client,
			}
		}
		all.Analyze(r)
	}

	setStages(0.5e6, 2.5e6)
	charts := plot.StageCharts(r)
	require.Len(t, charts, 2)
	assert.Contains(t, charts[1].Title, "slowest 1% of writes")
	assert.Equal(t, "40 ms", charts[1].Bars[0].Text)
	c := charts[0]
	assert.Equal(t, "4 ms", c.Bars[0].Text)
	var segments []string
	for _, s := range c.Bars[0].Segments {
		segments = append(segments, fmt.Sprint(s.Name, " ", s.Length/1e6))
	}
	assert.Equal(t, []string{"waiting for a batch 0.5", "disk 2.5", "client and RPC 1"}, segments)
	assert.NotContains(t, reporttest.RenderHTML(t, r), `class="bars"`, "a table stands in for a single bar")
	assert.Empty(t, reporttest.ActiveContent(t, reporttest.RenderHTML(t, r)))

	r.Variant("v01").Overloaded = true
	assert.Empty(t, plot.StageCharts(r), "the wait in a growing backlog is only a lower bound")

	setStages(3e6, 3e6)
	assert.Empty(t, plot.StageCharts(r), "stages that overlap cannot be stacked")
}

func TestNoChartHasASingleBar(t *testing.T) {
	for n, want := range map[int]int{1: 0, 2: 2} {
		charts := []*chart.Chart{{Bars: make([]chart.Bar, n)}, {Bins: make([]chart.Span, n)}}
		assert.Len(t, plot.Figures(&results.Run{}, charts), want)
	}
}

func TestTimelineChart(t *testing.T) {
	assert.Nil(t, plot.TimelineCharts(reporttest.ChunkSizeReport()))

	r := reporttest.LeaderKillReport()
	r.Run.TrialsOf("v02", results.TrialMeasured)[2].Series[4].Operations = 2000 // the backlog
	charts := plot.TimelineCharts(r)
	require.Len(t, charts, 1, "the variant without events has no timeline")
	c := charts[0]
	assert.Equal(t, "After node 2, the leader, was killed, the downtime was 300 ms, "+
		"and 3 requests failed.", c.Takeaway)
	assert.Equal(t, []string{"downtime: 300 ms", "0.51 s: node 2, the leader, was killed"},
		reporttest.LegendTexts(c.Legend))
	assert.Contains(t, c.Caption, "peaks at 10k ops/s, off the scale")

	assert.InDelta(t, 2, c.X.At(1), 1e-9)
	assert.InDelta(t, 0.5, c.Outages[0].From, 1e-9)
	assert.InDelta(t, 0.8, c.Outages[0].To, 1e-9)
	assert.InDelta(t, 0.51, c.Callouts[0].X, 1e-9)

	r.Run.Experiment.Metric = results.MetricCatchUp
	for _, trial := range r.Run.TrialsOf("v02", results.TrialMeasured) {
		trial.CatchUpS = float64(5 - trial.Repetition)
	}
	reporttest.Replan(r)
	assert.Contains(t, plot.TimelineCharts(r)[0].Takeaway, "the catch-up time was 3 s")
}

// Every chart has a title, a sentence and labeled axes, and the page shows those of the latency at once.
func TestChartsFollowTheRules(t *testing.T) {
	for _, r := range []*report.Report{
		reporttest.TopologyReport(), reporttest.ChunkSizeReport(), reporttest.CurveReport(),
		reporttest.StoresReport(), reporttest.LeaderKillReport(), reporttest.ThroughputReport(),
	} {
		charts := slices.Concat(plot.TimelineCharts(r), plot.LeadingCharts(r), plot.TimeSeriesCharts(r.Run, "v01"))
		for _, section := range slices.Concat(plot.CurveSections(r, false), plot.CurveSections(r, true)) {
			charts = append(charts, reporttest.ChartsOf(section.Blocks)...)
		}
		for _, c := range charts {
			name := r.Run.Experiment.Name + ": " + c.Title
			assert.NotContains(t, []string{c.Title, c.X.Title, c.Y.Title}, "", name)
			assert.Regexp(t, `^$|^After `, c.Takeaway, "%s: only a timeline has more to say than its picture", name)
			assert.NotContains(t, c.Takeaway, ". ", "%s: one sentence", name)
			assert.True(t, c.Y.At(0) == 0 || c.Y.IsLog(), name)
		}
		visible := reporttest.VisibleText(reporttest.RenderHTML(t, r))
		assert.Contains(t, visible, "Latency by percentile", r.Run.Experiment.Name)
		assert.Contains(t, visible, "Latency histogram", r.Run.Experiment.Name)
	}
}

func TestChartsStateThePercentilesOfTheTables(t *testing.T) {
	for _, rate := range []string{"0", "500"} {
		r, err := all.Load(reporttest.ReferenceRun)
		require.NoError(t, err)
		for i := range r.Run.Variants {
			r.Run.Variants[i].Config["rate"] = rate
		}
		all.Analyze(r)
		v := r.Variant("v01")
		cell := func(metric string) string { return tables.MetricCell(v, metric).Text }

		histogram := plot.HistogramChart(r)
		assert.Equal(t, "p50 "+cell(results.MetricP50), histogram.Callouts[0].Label)
		assert.Equal(t, "p99 "+cell(results.MetricP99), histogram.Callouts[2].Label)

		lines := plot.PercentileChart(r)
		for i, metric := range []string{"p90-latency-ns", results.MetricP99, results.MetricP999} {
			marker := lines.Series[0].Points[(i+1)*plot.StepsPerNine]
			assert.Contains(t, marker.Tooltip, "%: "+cell(metric))
			assert.InDelta(t, v.Metrics[metric].Center, marker.Y.Center, 0)
		}
	}
}

// The whole line follows the tables, and not only its markers: one slow trial out of four decides the
// tail, in a closed loop as in an open one.
func TestPercentileChartCombinesTrialsLikeTheTables(t *testing.T) {
	for _, rate := range []string{"0", "500"} {
		run := uniformReport(4 * time.Millisecond).Run
		run.Variants[0].Config["rate"] = rate
		setHistogram(&run.Trials[0], uniformHistogram(2500, 40*time.Millisecond, 0))

		points := plot.PercentileChart(reporttest.NewReport(run)).Series[0].Points
		assert.InEpsilon(t, 34.9e6, points[plot.StepsPerNine*3/2].Y.Center, 0.01, "p96.8 with rate=%s", rate)
		assert.True(t, slices.IsSortedFunc(points, func(a, b chart.Point) int { return cmp.Compare(a.Y.Center, b.Y.Center) }))
	}
}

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
		r := reporttest.NewReport(reporttest.RunAt(tt.opsPerS))
		for _, name := range []string{"p50", "p99"} {
			want := slices.Contains(tt.columns, name)
			assert.Equal(t, want, strings.Contains(reporttest.RenderText(t, r), name), "%s, %v", name, tt)
			assert.Equal(t, want, strings.Contains(reporttest.RenderJSON(t, r), `"`+name+"-latency-ns"), "%s, %v", name, tt)
		}
		assert.Equal(t, tt.columns != nil, plot.PercentileChart(r) != nil, tt)
		assert.Equal(t, tt.columns != nil, plot.HistogramChart(r) != nil, tt)
		charts := plot.TimeSeriesCharts(r.Run, "v01")
		assert.Equal(t, tt.overTime, reporttest.LegendTexts(charts[len(charts)-1].Legend), tt)
	}
}

// During an outage, the throughput is zero and there is no latency to draw.
func TestLatencyIsNotDrawnAcrossAnOutage(t *testing.T) {
	r := reporttest.NewReport(reporttest.RunAt(20e3))
	series := r.Run.TrialsOf("v01", results.TrialMeasured)[0].Series
	series[3] = results.Point{OffsetS: series[3].OffsetS}
	const brokenLine = `class="line[^"]*" d="M[^"]*M`
	charts := plot.TimeSeriesCharts(r.Run, "v01")
	assert.NotRegexp(t, brokenLine, string(charts[0].HTML()))
	assert.Regexp(t, brokenLine, string(charts[1].HTML()))
}
