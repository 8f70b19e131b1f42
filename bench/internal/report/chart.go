package report

import (
	"fmt"
	"slices"

	"github.com/aclements/go-moremath/scale"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// minChartPoints is the number of points below which a chart says no more than a table.
const minChartPoints = 5

// mainChart plots latency against the rate for an SLO search, and the primary metric against the
// load for a load sweep. It returns nil for other runs, whose table has a dot plot instead.
func (r *Report) mainChart() *chart {
	var c *chart
	if r.Run.SLO != nil {
		c = r.searchChart(r.Run.SLO)
	} else {
		c = r.loadChart()
	}
	if c == nil || len(c.Markers) < minChartPoints || len(c.Labels) > numColors {
		return nil
	}
	return c
}

// loadChart has one line for each result of a load sweep. It returns nil for other experiments.
func (r *Report) loadChart() *chart {
	loadAxis := analysis.LoadAxis(r.Run)
	if loadAxis == "" || len(r.Summary.Results) == 0 {
		return nil
	}
	metric := columnOf(r.Summary.Results[0].Metric)
	var all []series
	var loads []float64
	for _, result := range r.Summary.Results {
		for _, id := range result.Variants {
			v := r.variant(id)
			e := v.Metrics[metric.Key]
			if v.Failed || e.Center <= 0 {
				continue
			}
			load := analysis.LoadValue(v.Variant.Params[loadAxis])
			loads = append(loads, load)
			value := joinNonEmpty(" ", formatEstimate(&metric.Metric, e), formatRange(e, metric.format))
			p := point{x: load, y: e, tooltip: r.fullName(v) + ": " + value}
			all = addPoint(all, r.formatConditions(result.Conditions), p)
		}
	}
	all = slices.DeleteFunc(all, func(s series) bool { return len(s.points) < 2 }) // the table is enough
	if len(all) == 0 {
		return nil
	}

	logScale := &scale.Log{Min: slices.Min(loads), Max: slices.Max(loads), Base: 2}
	x := axis{Quantitative: logScale, from: plotLeft, to: plotRight}
	c := newChart(x, all, metric.format)
	c.XLabel = loadAxis
	c.YLabel = metric.Title
	for _, value := range r.valuesOf(loadAxis) {
		c.XTicks = append(c.XTicks, tick{At: x.coordinate(analysis.LoadValue(value)), Label: value})
	}
	c.addCaption("The x axis is logarithmic.")
	return c
}

// searchChart has a marker for each trial of a rate search, and a line at the SLO's limit.
func (r *Report) searchChart(slo *results.SLO) *chart {
	var all []series
	maxRate := 0.0
	for _, t := range r.Run.TrialsOf("", results.TrialSearch) {
		latency := slo.Latency(t.Response)
		if t.Met == nil || latency <= 0 {
			continue
		}
		all = addPoint(all, r.fullName(r.variant(t.Variant)), point{
			x:       t.Rate,
			y:       stats.Estimate{Center: latency},
			tooltip: fmt.Sprintf("%s ops/s: %s", humanize.Count(t.Rate), columnOf(slo.Metric).format(latency)),
			hollow:  !*t.Met,
		})
		maxRate = max(maxRate, t.Rate)
	}
	limit := stats.Estimate{Center: float64(slo.LimitNs)}
	all = append(all, series{class: "rule", points: []point{{x: 0, y: limit}, {x: maxRate, y: limit}}})

	x := newAxis(0, maxRate, plotLeft, plotRight)
	c := newChart(x, all, humanize.Latency[float64])
	c.XTicks = x.ticks(humanize.Count)
	c.XLabel = "offered load (ops/s)"
	c.YLabel = "latency"
	c.addCaption(fmt.Sprintf("Each marker is one open-loop trial. It is filled if the trial met the SLO %s, "+
		"which the dashed line shows.", slo))
	return c
}

// timeSeriesCharts plots a variant's throughput and latency over the measurement window, with one
// line per repetition. It returns nil if the trials have no time series.
func (r *Report) timeSeriesCharts(variant string) []*chart {
	x := newAxis(0, r.Run.Experiment.DurationS, plotLeft, plotRight)
	var throughputs, latencies []series
	var events []svgPath
	for _, t := range r.Run.TrialsOf(variant, results.TrialMeasured) {
		if len(analysis.Window(t)) < minChartPoints {
			continue
		}
		throughput, p50, p99 := trialSeries(t)
		throughputs = append(throughputs, throughput)
		latencies = append(latencies, p50, p99)
		for _, e := range t.Events {
			events = append(events, svgPath{
				Class: "rule",
				D:     fmt.Sprintf("M%s %vV%v", x.coordinate(e.OffsetS), plotTop, plotBottom),
				Title: fmt.Sprintf("repetition %d: %s at %.2f s", t.Repetition, e.Description, e.OffsetS),
			})
		}
	}
	if len(throughputs) == 0 {
		return nil
	}

	throughput := newChart(x, throughputs, humanize.Count)
	throughput.Title = "Throughput over time (ops/s)"
	throughput.addCaption("Each line is one repetition. Sloping or scattered lines mean that there was no steady state.")
	latency := newChart(x, latencies, humanize.Latency[float64])
	latency.Title = "Latency over time (p50 solid, p99 dashed)"

	charts := []*chart{throughput, latency}
	for i, c := range charts {
		c.ID = fmt.Sprintf("time-%s-%d", variant, i)
		c.XTicks = x.ticks(humanize.Seconds)
		c.Paths = append(c.Paths, events...)
	}
	return charts
}

// trialSeries converts the time series of a trial, which must have at least two intervals.
func trialSeries(t *results.Trial) (throughput, p50, p99 series) {
	class := "c1"
	if t.Outcome != results.OutcomeOK {
		class += " faint"
	}
	throughput.class = class
	p50.class = class
	p99.class = "dash c2"

	window := analysis.Window(t)
	interval := window[1].OffsetS
	for _, p := range window {
		add := func(s *series, y float64) {
			s.points = append(s.points, point{x: p.OffsetS + interval/2, y: stats.Estimate{Center: y}})
		}
		add(&throughput, float64(p.Operations)/interval)
		if p.P50Ns > 0 {
			add(&p50, float64(p.P50Ns))
			add(&p99, float64(p.P99Ns))
		}
	}
	return throughput, p50, p99
}
