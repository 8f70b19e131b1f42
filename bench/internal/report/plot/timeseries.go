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
	var throughput, p50, p99, highest chart.Series
	throughput.Style = chart.Color(0)
	if t.Outcome != results.OutcomeOK {
		throughput.Style = chart.Faint
	}
	p50.Style = throughput.Style
	p99.Style = chart.Color(1)
	highest.Style = chart.Color(2)

	window := t.SeriesInWindow()
	interval := window[1].OffsetS
	perInterval := t.Operations / uint64(len(window))
	outage := totalOutage(t)
	for i, p := range window {
		x, isServed := placeInterval(p.OffsetS, p.OffsetS+interval, outage)
		add := func(s *chart.Series, y float64, isAfterGap bool) {
			s.Points = append(s.Points, chart.Point{
				X:        x,
				Y:        stats.Estimate{Center: y},
				AfterGap: isAfterGap,
			})
		}
		if isServed {
			add(&throughput, float64(p.Operations)/interval, false)
		}
		addPercentile := func(s *chart.Series, quantile float64, ns int64) {
			if hasPercentile(p, quantile) && p.P50Ns > 0 && answer.HasSamplesFor(quantile, perInterval) {
				add(s, float64(ns), i > 0 && !hasPercentile(window[i-1], quantile))
			}
		}
		addPercentile(&p50, 0.5, p.P50Ns)
		addPercentile(&p99, 0.99, p.P99Ns)
		if p.MaxNs > 0 {
			add(&highest, float64(p.MaxNs), i > 0 && window[i-1].Operations == 0) // an outage has no latency
		}
	}
	if outage.To > outage.From {
		throughput.Points = withOutage(throughput.Points, max(outage.From, 0), min(outage.To, float64(len(window))*interval))
	}
	return trialSeries{throughput: throughput, p50: p50, p99: p99, max: highest}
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

// withOutage makes a line of throughput drop to zero between two times. It stays level until the first, so that it
// does not seem to fall before the fault.
func withOutage(points []chart.Point, from, to float64) []chart.Point {
	i, _ := slices.BinarySearchFunc(points, from, func(p chart.Point, x float64) int { return cmp.Compare(p.X, x) })
	edges := []chart.Point{{X: min(from, to)}, {X: to}}
	if i > 0 {
		edges = slices.Insert(edges, 0, chart.Point{X: edges[0].X, Y: points[i-1].Y})
	}
	return slices.Insert(points, i, edges...)
}

// placeInterval returns where to draw the responses of an interval: in the middle of its longer part outside an
// outage. The middle of the whole could put the backlog that follows the outage inside it. isServed is false if the
// outage covers the interval.
func placeInterval(from, to float64, outage chart.Span) (x float64, isServed bool) {
	before := min(to, outage.From) - from
	after := to - max(from, outage.To)
	switch {
	case before <= 0 && after <= 0:
		return (from + to) / 2, false
	case before > after:
		return from + before/2, true
	}
	return to - after/2, true
}

// hasPercentile reports whether a quantile of an interval's operations falls on an acknowledged
// one.
func hasPercentile(p results.Point, quantile float64) bool {
	return p.Operations > 0 && float64(p.Operations) >= quantile*float64(p.Operations+p.Errors)
}
