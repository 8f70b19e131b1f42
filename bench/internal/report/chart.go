package report

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/aclements/go-moremath/scale"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// minChartPoints is the number of points below which a chart says no more than a table.
const minChartPoints = 5

// markerInset keeps the markers at the ends of an x axis off the edges of the plot, in pixels.
const markerInset = 12

// leadingCharts returns the line charts and the histogram of a run in the order of the page. A chart
// of the primary metric comes first.
func (r *Report) leadingCharts() []*chart {
	charts := []*chart{r.percentileChart(), r.histogramChart(), r.saturationChart()}
	if main := r.mainChart(); main != nil {
		charts = []*chart{main, charts[2], charts[0], charts[1]}
	}
	return slices.DeleteFunc(charts, func(c *chart) bool { return c == nil })
}

// mainChart plots latency against the rate for an SLO search, and the primary metric against the
// load for a load sweep. It returns nil for other runs, whose table has a dot plot instead.
func (r *Report) mainChart() *chart {
	var c *chart
	if r.Run.SLO != nil {
		c = r.searchChart(r.Run.SLO)
	} else {
		c = r.loadChart()
	}
	if c == nil || len(c.Markers) < minChartPoints || len(c.Legend) > maxSeries {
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
			v := r.Variant(id)
			e := v.Metrics[metric.Key]
			if v.Failed || e.Center <= 0 {
				continue
			}
			load := analysis.LoadValue(v.Variant.Params[loadAxis])
			loads = append(loads, load)
			value := phrase.Join(" ", phrase.Estimate(&metric.Metric, e), phrase.Range(e, metric.format))
			p := point{x: load, y: e, tooltip: r.FullName(v) + ": " + value}
			all = addPoint(all, r.FormatConditions(result.Conditions), p)
		}
	}
	all = slices.DeleteFunc(all, func(s series) bool { return len(s.points) < 2 }) // the table is enough
	if len(all) == 0 {
		return nil
	}

	logScale := &scale.Log{Min: slices.Min(loads), Max: slices.Max(loads), Base: 2}
	x := axis{Quantitative: logScale, from: plotLeft + markerInset, to: plotRight - markerInset}
	c := newChart(x, all, axisTitle(metric), metric.format)
	c.Title = phrase.Capitalize(metric.Quantity) + " by " + loadAxis
	c.XTitle = x.title(loadAxis)

	values := r.ValuesOf(loadAxis)
	slices.SortFunc(values, func(a, b string) int { return cmp.Compare(analysis.LoadValue(a), analysis.LoadValue(b)) })
	loads = nil
	for _, value := range values {
		loads = append(loads, analysis.LoadValue(value))
	}
	c.XTicks = x.labeledTicks(loads, values)

	first := all[0].points[0]
	last := all[0].last()
	describe := func(p point) string {
		return formatWithUnit(metric, p.y) + " at " + phrase.Setting(loadAxis, values[slices.Index(loads, p.x)])
	}
	c.Takeaway = withCondition(all[0].name, fmt.Sprintf("%s goes from %s to %s.",
		metric.Quantity, describe(first), describe(last)))
	c.addCaption(errorBarCaption(all))
	return c
}

// axisTitle names a metric on an axis. A rate gets its unit, which the labels of its ticks lack.
func axisTitle(metric *column) string {
	if phrase.IsRate(&metric.Metric) && metric.Quantity != metric.Name {
		return metric.Quantity + " (" + metric.Name + ")"
	}
	if metric.Quantile > 0 {
		return metric.Quantity
	}
	return metric.Name
}

// formatWithUnit formats the center of an estimate for a sentence that already names its metric.
func formatWithUnit(metric *column, e stats.Estimate) string {
	if phrase.IsRate(&metric.Metric) {
		return phrase.Estimate(&metric.Metric, e) + " " + metric.Name
	}
	return phrase.Estimate(&metric.Metric, e)
}

// withCondition starts a sentence with the settings under which it holds, if there are any.
func withCondition(settings, sentence string) string {
	if settings == "" {
		return phrase.Capitalize(sentence)
	}
	return "With " + settings + ", " + sentence
}

// errorBarCaption says what the error bars of a chart are. It returns "" if there are none.
func errorBarCaption(all []series) string {
	var estimates []stats.Estimate
	for _, s := range all {
		for _, p := range s.points {
			if p.y.Hi > p.y.Lo {
				estimates = append(estimates, p.y)
			}
		}
	}
	if len(estimates) == 0 {
		return ""
	}
	return "Error bars: " + intervalHeading(estimates) + "."
}

// searchChart has a marker for each trial of a rate search, and a line at the SLO's limit.
func (r *Report) searchChart(slo *results.SLO) *chart {
	var all []series
	maxRate := 0.0
	var best *results.Trial // the fastest that met the SLO
	for _, t := range r.Run.TrialsOf("", results.TrialSearch) {
		latency := slo.Latency(t.Response)
		if t.Met == nil || latency <= 0 {
			continue
		}
		all = addPoint(all, r.FullName(r.Variant(t.Variant)), point{
			x:       t.Rate,
			y:       stats.Estimate{Center: latency},
			tooltip: fmt.Sprintf("%s ops/s: %s", humanize.Count(t.Rate), columnOf(slo.Metric).format(latency)),
			hollow:  !*t.Met,
		})
		maxRate = max(maxRate, t.Rate)
		if *t.Met && (best == nil || t.Rate > best.Rate) {
			best = t
		}
	}
	limit := stats.Estimate{Center: float64(slo.LimitNs)}
	all = append(all, series{class: "rule", points: []point{{x: 0, y: limit}, {x: maxRate, y: limit}}})

	x := newAxis(0, maxRate, plotLeft, plotRight)
	c := newChart(x, all, "latency", humanize.Latency[float64])
	c.Title = "Latency by offered load"
	c.setXAxis(x, "offered load (ops/s)", humanize.Count)
	c.Takeaway = "No trial met the SLO."
	if best != nil {
		c.Takeaway = fmt.Sprintf("The highest load at which a single trial met the SLO was %s ops/s.",
			humanize.Count(best.Rate))
	}
	c.addCaption(fmt.Sprintf("Each marker is one open-loop trial. It is filled if the trial met the SLO %s, "+
		"which the dashed line shows.", slo))
	return c
}
