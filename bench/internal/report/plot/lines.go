package plot

import (
	"cmp"
	"math"
	"slices"

	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/internal/xslices"
)

// minChartPoints is the number of points below which a chart says no more than a table.
const minChartPoints = 5

// ifReadable returns c, or nil if it has too few markers to say more than a table, or more lines than
// there are styles.
func ifReadable(c *chart.Chart) *chart.Chart {
	markers := xslices.Filter(chart.Points(c.Series), func(p chart.Point) bool { return p.Tooltip != "" })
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
