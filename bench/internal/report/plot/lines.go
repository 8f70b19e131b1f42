package plot

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"raftlab/bench/internal/answer"
	"raftlab/bench/internal/param"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// minChartPoints is the number of points below which a chart says no more than a table.
const minChartPoints = 5

// ifReadable returns c, or nil if it has too few markers to say more than a table, or more lines than
// there are styles.
func ifReadable(c *chart.Chart) *chart.Chart {
	markers := slices.DeleteFunc(chart.Points(c.Series), func(p chart.Point) bool { return p.Tooltip == "" })
	if len(markers) < minChartPoints || len(c.Legend) > chart.MaxSeries {
		return nil
	}
	return c
}

// lineChart plots the series that have points, on a y axis that covers all of their error bars.
func lineChart(
	title string, x chart.Axis, all []chart.Series, yTitle string, formatY func(float64) string,
) *chart.Chart {
	c := &chart.Chart{Title: title, X: x}
	for _, s := range all {
		slices.SortStableFunc(s.Points, func(a, b chart.Point) int { return cmp.Compare(a.X, b.X) })
		if len(s.Points) > 0 {
			c.AddSeries(s)
		}
	}
	lo := math.Inf(1)
	hi := 0.0
	for _, p := range chart.Points(all) {
		if p.Y.Center >= float64(results.FailedLatencyNs) {
			c.Caption = "Failed operations are drawn at the top."
			continue
		}
		from, to := chart.Extent(p.Y)
		lo = min(lo, from)
		hi = max(hi, to)
	}
	c.Y = chart.Fit(lo, hi).Labeled(yTitle, formatY)
	return c
}

// LoadSweep has one line for each result of a load sweep. It returns nil for other experiments.
func LoadSweep(r *report.Report) *chart.Chart {
	loadAxis := r.Run.Design.SweepAxis()
	if loadAxis == "" || len(r.Answer.Results) == 0 {
		return nil
	}
	metric := results.MetricByKey(r.Answer.Results[0].Metric)
	var all []chart.Series
	var loads []float64
	var firsts []*answer.VariantSummary
	for _, result := range r.Answer.Results {
		firsts = append(firsts, r.Variant(result.Variants()[0]))
	}
	for _, result := range r.Answer.Results {
		name := r.LabelAmong(r.Variant(result.Variants()[0]), firsts, loadAxis)
		for _, id := range result.Variants() {
			v := r.Variant(id)
			e := v.Metrics[metric.Key]
			if v.Failed || e.Center <= 0 {
				continue
			}
			load := v.Variant.Field(loadAxis).Mean()
			loads = append(loads, load)
			value := phrase.Join(" ", phrase.Estimate(metric, e), phrase.Range(e, phrase.Formatter(metric)))
			p := chart.Point{X: load, Y: e, Tooltip: r.FullName(v) + ": " + value}
			all = chart.AddPoint(all, name, p)
		}
	}
	all = slices.DeleteFunc(all, func(s chart.Series) bool { return len(s.Points) < 2 }) // the table is enough
	if len(all) == 0 {
		return nil
	}

	var ticks []chart.Tick
	for _, value := range r.ValuesOf(loadAxis) {
		ticks = append(ticks, chart.Tick{Value: param.NewField(loadAxis, value).Mean(), Label: value})
	}
	slices.SortFunc(ticks, func(a, b chart.Tick) int { return cmp.Compare(a.Value, b.Value) })
	x := chart.Exact(slices.Min(loads), slices.Max(loads), true, ticks)
	x.Title = loadAxis
	c := lineChart(phrase.Capitalize(metric.Quantity)+" by "+loadAxis, x, all, axisTitle(metric), phrase.Formatter(metric))

	describe := func(p chart.Point) string {
		tick := ticks[slices.IndexFunc(ticks, func(t chart.Tick) bool { return t.Value == p.X })]
		return phrase.WithUnit(metric, p.Y) + " at " + param.NewField(loadAxis, tick.Label).Flag()
	}
	points := c.Series[0].Points
	c.Takeaway = withCondition(c.Series[0].Name, fmt.Sprintf("%s goes from %s to %s.",
		metric.Quantity, describe(points[0]), describe(points[len(points)-1])))
	c.AddCaption(ErrorBarCaption(all))
	return ifReadable(c)
}

// axisTitle names a metric on an axis. A rate gets its unit, which the labels of its ticks lack.
func axisTitle(metric *results.Metric) string {
	if phrase.IsRate(metric) && metric.Quantity != metric.Name {
		return metric.Quantity + " (" + metric.Name + ")"
	}
	if metric.Quantile > 0 {
		return metric.Quantity
	}
	return metric.Name
}

// withCondition starts a sentence with the settings under which it holds, if there are any.
func withCondition(settings, sentence string) string {
	if settings == "" {
		return phrase.Capitalize(sentence)
	}
	return "With " + phrase.InSentence(settings) + ", " + sentence
}

// ErrorBarCaption says what the error bars of a chart are. It returns "" if there are none.
func ErrorBarCaption(all []chart.Series) string {
	var estimates []stats.Estimate
	for _, p := range chart.Points(all) {
		if p.Y.Hi > p.Y.Lo {
			estimates = append(estimates, p.Y)
		}
	}
	if len(estimates) == 0 {
		return ""
	}
	return "Error bars: " + phrase.IntervalHeading(estimates) + "."
}

// Figures returns some charts of a run as a block. Each of them repeats that the run is simulated, because
// charts get copied without their page. If only some variants are, their labels say so.
//
// It omits a chart that is nil, or that has a single bar and so compares nothing.
func Figures(run *results.Run, charts []*chart.Chart) doc.Charts {
	simulation := results.SimulationOf(run)
	var list doc.Charts
	for _, c := range charts {
		if c == nil || len(c.Bars)+len(c.Bins) == 1 {
			continue
		}
		labeled := *c
		if simulation.IsTotal() {
			labeled.AddCaption("(" + simulation.Label() + ")")
		}
		list = append(list, &labeled)
	}
	return list
}
