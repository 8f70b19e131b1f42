package plot

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/xslices"
)

// saturationMargin is the fraction of its highest throughput from which a line counts as saturated.
const saturationMargin = 0.9

// loadLine holds variants that differ only in one setting of the load, in its ascending order.
type loadLine struct {
	settings param.Key // those that the variants share
	variants []*answer.VariantSummary
}

// saturationPoint returns the variant that the conclusion of a sweep names. For any other line, it returns the
// first that comes close to the highest throughput.
func (l loadLine) saturationPoint(r *report.Report) *answer.VariantSummary {
	result := r.ResultOf(l.variants[0].Variant.ID)
	if result.Kind == answer.LoadSweep && slices.Contains(l.variants, r.Variant(result.Best)) {
		return r.Variant(result.Best)
	}
	peak := 0.0
	for _, v := range l.variants {
		peak = max(peak, v.Metrics[results.MetricThroughput].Center)
	}
	isSaturated := func(v *answer.VariantSummary) bool {
		return v.Metrics[results.MetricThroughput].Center >= saturationMargin*peak
	}
	return xslices.Prefer(l.variants, isSaturated)
}

// loadLines groups the variants by all settings but one, and returns the longest lines first.
func loadLines(r *report.Report, setting string) []loadLine {
	others := xslices.Without(r.VaryingAxes(), setting)
	load := func(v *answer.VariantSummary) float64 { return v.Variant.Field(setting).Mean() }
	var lines []loadLine
	for _, v := range report.WorkingVariants(r) {
		p99 := v.Metrics[results.MetricP99].Center
		_, hasThroughput := v.Stated(results.MetricThroughput)
		if load(v) <= 0 || !hasThroughput || p99 <= 0 || results.IsFailedLatency(results.MetricP99, p99) {
			continue
		}
		settings := v.Variant.Key(others...)
		i := slices.IndexFunc(lines, func(l loadLine) bool { return slices.Equal(l.settings, settings) })
		if i < 0 {
			i = len(lines)
			lines = append(lines, loadLine{settings: settings})
		}
		lines[i].variants = append(lines[i].variants, v)
	}
	for _, l := range lines {
		slices.SortStableFunc(l.variants, func(a, b *answer.VariantSummary) int { return cmp.Compare(load(a), load(b)) })
	}
	slices.SortStableFunc(lines, func(a, b loadLine) int { return cmp.Compare(len(b.variants), len(a.variants)) })
	return lines
}

// Saturation plots a latency percentile against throughput as the offered rate or the number of
// clients increases. It returns nil unless some variants differ only in one of these.
func Saturation(r *report.Report, percentile string) *chart.Chart {
	for _, setting := range []string{param.Rate.Name, param.Clients.Name} {
		if !slices.Contains(r.VaryingAxes(), setting) {
			continue
		}
		if lines := loadLines(r, setting); len(lines) > 0 && len(lines[0].variants) > 1 {
			return plotSaturation(r, setting, lines, results.MetricByKey(percentile))
		}
	}
	return nil
}

func plotSaturation(r *report.Report, setting string, allLines []loadLine, latency *results.Metric) *chart.Chart {
	lines := allLines[:min(len(allLines), chart.MaxSeries)]
	throughput := results.MetricByKey(results.MetricThroughput)
	if r.Run.Experiment.Metric == results.MetricBytesPerSecond {
		throughput = results.MetricByKey(results.MetricBytesPerSecond)
	}
	var all []chart.Series
	var variants []*answer.VariantSummary
	for _, l := range lines {
		variants = append(variants, l.variants...)
	}
	for _, l := range lines {
		s := chart.Series{Name: r.LabelAmong(l.variants[0], variants, setting)}
		for _, v := range l.variants {
			e := v.Metrics[throughput.Key]
			y := plottedEstimate(v.Metrics, latency.Key)
			tooltip := r.FullName(v) + ": " + phrase.Metric(throughput.Key, e) + ", " + phrase.Metric(latency.Key, y)
			s.Points = append(s.Points, chart.Point{
				X: e.Center, XLo: e.Lo, XHi: e.Hi, Y: y, Tooltip: tooltip, Label: v.Variant.ValueOf(setting),
				Hollow: v.MissesRate() || y.Censored,
			})
		}
		all = append(all, s)
	}

	c := &chart.Chart{
		Title: phrase.Join(" with ", "Throughput and "+latency.Quantity+" by "+setting, r.SharedLabel(variants...)),
		X:     saturationAxis(lines, throughput),
		Y:     saturationAxis(lines, latency),
	}
	c.X.WidestLabel = "500k "
	c.AddSeries(all...)

	meaning := "the number of clients"
	if setting == param.Rate.Name {
		meaning = "the offered rate in ops/s"
	}
	c.AddCaption(fmt.Sprintf("%s. Labels give %s.", phrase.Capitalize(describeLoop(variants...)), meaning))
	isBound := func(v *answer.VariantSummary) bool { return !v.MissesRate() && v.Metrics[latency.Key].Censored }
	switch {
	case slices.ContainsFunc(variants, isBound):
		c.AddCaption("The latency of loads with a hollow marker is at least the one shown.")
	case slices.ContainsFunc(all, hasBounds):
		c.AddCaption("Loads with a hollow marker missed their rate: their latency is at least the one shown.")
	}
	c.AddCaption(errorBarCaption(all))
	if omitted := len(allLines) - len(lines); omitted > 0 {
		c.AddCaption(fmt.Sprintf("The chart has %d of %d lines.", len(lines), len(allLines)))
	}
	return c
}

// plottedEstimate returns a variant's metric, without an error bar that would reach up to a failure.
func plottedEstimate(metrics map[string]stats.Estimate, metric string) stats.Estimate {
	e := metrics[metric]
	if results.IsFailedLatency(metric, e.Hi) {
		return e.WithoutInterval()
	}
	return e
}

// saturationAxis returns an axis that covers all error bars of a metric. It starts at zero, which
// shows the knee best, unless that would squeeze a whole line or most points against the other axis.
func saturationAxis(lines []loadLine, metric *results.Metric) chart.Axis {
	lo := math.Inf(1)
	var peaks, centers []float64
	for _, l := range lines {
		peak := 0.0
		for _, v := range l.variants {
			e := plottedEstimate(v.Metrics, metric.Key)
			lower, upper := chart.Extent(e)
			lo = min(lo, lower)
			peak = max(peak, upper)
			if !e.Censored || v == l.variants[0] { // the points before an overload must stay readable
				centers = append(centers, e.Center)
			}
		}
		peaks = append(peaks, peak)
	}
	slices.Sort(centers)
	hi := slices.Max(peaks)
	a := chart.Linear(hi)
	if isSqueezed := hi > maxLinearTail*min(slices.Min(peaks), centers[len(centers)/2]); isSqueezed && lo > 0 {
		a = chart.Log(lo, hi)
	}
	return a.Labeled(axisTitle(metric), phrase.Formatter(metric))
}
