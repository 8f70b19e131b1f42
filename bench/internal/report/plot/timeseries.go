package plot

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// TimeSeries returns the time series among the details of each variant, by its ID. Those of one quantity have the
// same axes in all variants that are compared with each other, and in their A/A controls.
func TimeSeries(r *report.Report) map[string]doc.Charts {
	type group struct {
		result *answer.Result
		title  string
	}
	groups := map[group][]*chart.Chart{}
	byVariant := map[string][]*chart.Chart{}
	timelines := timelineVariants(r)
	for _, v := range r.Run.Variants {
		charts := timeSeriesCharts(r.Run, v.ID)
		hasTimeline := slices.ContainsFunc(timelines, func(s *answer.VariantSummary) bool { return s.Variant.ID == v.ID })
		if hasTimeline && len(charts[0].Series) == 1 { // the timeline has shown the throughput of its only trial
			charts = charts[1:]
		}
		if t := mostLaggingTrial(r.Run, v.ID); t != nil && !t.LeftFollowerBehind() {
			charts = append(charts, lagChart(t))
		}
		byVariant[v.ID] = charts
		result := r.ResultOf(cmp.Or(r.ComparisonOf(v.ID).Baseline, v.ID)) // a control has no result of its own
		for _, c := range charts {
			g := group{result: result, title: c.Title}
			groups[g] = append(groups[g], c)
		}
	}
	for _, charts := range groups {
		chart.ShareAxes(charts)
	}

	simulation := results.SimulationOf(r.Run)
	figures := map[string]doc.Charts{}
	for id, charts := range byVariant {
		figures[id] = figuresOf(simulation, charts)
	}
	return figures
}

// timeSeriesCharts plots a variant's throughput and latency over the measurement window, with one
// line per repetition. It returns nil if the trials have no time series.
func timeSeriesCharts(run *results.Run, variant string) []*chart.Chart {
	trials := xslices.Filter(run.TrialsOf(variant, results.TrialMeasured), func(t *results.Trial) bool {
		return len(t.SeriesInWindow()) >= results.MinSeriesPoints
	})
	var throughputs []chart.Series
	window := 0.0
	for _, t := range trials {
		window = max(window, run.WindowS(t))
		throughputs = append(throughputs, newTrialSeries(t).throughput)
	}
	if len(throughputs) == 0 {
		return nil
	}

	x := chart.Linear(window).Labeled(timeAxisTitle, humanize.Seconds)
	throughput := lineChart("Throughput over time", x, throughputs, "throughput (ops/s)", humanize.Count)
	throughput.Rules = eventRules(trials)
	if len(throughputs) > 1 {
		throughput.AddCaption("Each line is one repetition. Sloping or scattered lines mean that there was no steady state.")
	}
	if latency := latencyOverTime(trials, x); latency != nil {
		return []*chart.Chart{throughput, latency}
	}
	return []*chart.Chart{throughput}
}

// trialSeries holds the lines of one trial over time.
type trialSeries struct{ throughput, p50, p99, max chart.Series }

// newTrialSeries converts the time series of a trial, which must have at least two intervals. A
// percentile is empty if the average interval has too few samples for it. Judging each interval by
// itself would hide the stalls.
func newTrialSeries(t *results.Trial) trialSeries {
	style := chart.Color(0)
	if t.Outcome != results.OutcomeOK {
		style = chart.Faint
	}
	window, outage := t.SeriesInWindow(), totalOutage(t)
	periods := servedPeriods(window, outage)
	perInterval := t.Operations / uint64(len(window))
	percentile := func(quantile float64, ns func(period) int64) []chart.Point {
		return lineThrough(periods, func(p period) (float64, bool) {
			isKnown := hasPercentile(p.Point, quantile) && p.P50Ns > 0
			return float64(ns(p)), isKnown && answer.HasSamplesFor(quantile, perInterval)
		})
	}
	maxima := lineThrough(periods, func(p period) (float64, bool) { return float64(p.MaxNs), p.MaxNs > 0 })
	return trialSeries{
		throughput: chart.Series{Style: style, Points: throughputLine(window, outage)},
		p50:        chart.Series{Style: style, Points: percentile(0.5, func(p period) int64 { return p.P50Ns })},
		p99:        chart.Series{Style: chart.Color(1), Points: percentile(0.99, func(p period) int64 { return p.P99Ns })},
		max:        chart.Series{Style: chart.Color(2), Points: maxima},
	}
}

// totalOutage returns the downtime of a trial. It is empty if there was none, or if some type of operation was
// served during it.
func totalOutage(t *results.Trial) chart.Span {
	for _, ns := range t.DowntimeByOperation {
		if float64(ns) < (1-stats.EquivalenceMargin)*float64(t.DowntimeNs) {
			return chart.Span{}
		}
	}
	return downtimeSpan(t)
}

// period is an interval of a time series, without the part that an outage covers. Times are in seconds.
type period struct {
	results.Point
	from, to float64 // where it is drawn
	served   float64 // the time in which its operations can have completed
}

// servedPeriods returns the intervals of a window that an outage does not cover. One that has time on both sides is
// drawn after it, because it has the backlog, and its predecessor then lasts until the outage.
func servedPeriods(window []results.Point, outage chart.Span) (periods []period) {
	interval := window[1].OffsetS
	for i, point := range window {
		p := period{Point: point, from: float64(i) * interval, to: float64(i+1) * interval}
		before, after := max(0, min(p.to, outage.From)-p.from), max(0, p.to-max(p.from, outage.To))
		if p.served = before + after; p.served == 0 {
			continue
		}
		if before > 0 && after > 0 && i > 0 {
			periods[i-1].to = outage.From
		}
		if after > 0 {
			p.from = max(p.from, outage.To)
		} else {
			p.to = min(p.to, outage.From)
		}
		periods = append(periods, p)
	}
	return periods
}

// throughputLine has the rate of each period, and is zero exactly during an outage. Less than half an interval joins
// its neighbor, because the rate of a few milliseconds is noise.
func throughputLine(window []results.Point, outage chart.Span) []chart.Point {
	interval := window[1].OffsetS
	var merged []period
	for _, p := range servedPeriods(window, outage) {
		if i := len(merged) - 1; i >= 0 && merged[i].to == p.from && min(merged[i].served, p.served) < interval/2 {
			merged[i].to = p.to
			merged[i].served += p.served
			merged[i].Operations += p.Operations
		} else {
			merged = append(merged, p)
		}
	}
	points := lineThrough(merged, func(p period) (float64, bool) { return float64(p.Operations) / p.served, true })
	if end := min(outage.To, float64(len(window))*interval); end > outage.From {
		i := len(xslices.Filter(points, func(p chart.Point) bool { return p.X <= outage.From }))
		if i < len(points) {
			points[i].AfterGap = false
		}
		points = slices.Insert(points, i, chart.Point{X: outage.From}, chart.Point{X: end})
	}
	return points
}

// lineThrough connects the middles of adjacent periods that have a value. Before and after a gap, the line stays level
// to the end of its period, so that it reaches a fault, and a single period is visible.
func lineThrough(periods []period, value func(period) (y float64, ok bool)) (points []chart.Point) {
	for _, p := range periods {
		y, ok := value(p)
		if !ok {
			continue
		}
		at := func(x float64) chart.Point { return chart.Point{X: x, Y: stats.Estimate{Center: y}} }
		if last := len(points) - 1; last >= 0 && points[last].X == p.from {
			points = points[:last]
		} else {
			points = append(points, at(p.from))
			points[last+1].AfterGap = last >= 0
		}
		points = append(points, at((p.from+p.to)/2), at(p.to))
	}
	return points
}

// hasPercentile reports whether a quantile of an interval's operations falls on an acknowledged
// one.
func hasPercentile(p results.Point, quantile float64) bool {
	return p.Operations > 0 && float64(p.Operations) >= quantile*float64(p.Operations+p.Errors)
}
