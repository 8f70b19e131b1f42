package plot

import (
	"fmt"
	"math"
	"slices"
	"strconv"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
)

const (
	// maxNines limits the percentile chart to 99.999%.
	maxNines = 5
	// stepsPerNine is the number of points from one tick of the percentile chart to the next.
	stepsPerNine = 24
	// maxLinearTail is the largest ratio of the tail to the median for which a latency axis is linear.
	// Beyond it, most requests would be squeezed against zero.
	maxLinearTail = 25
)

// latencies holds the histograms of the variants that the latency charts compare.
type latencies struct {
	*selection
	histograms []*results.Histogram
	requests   string // what they count, such as "requests" or "small puts"
}

// isDrawable reports whether a histogram has enough samples to show a distribution, which is up to p90.
func isDrawable(h *results.Histogram) bool { return h != nil && answer.HasSamplesFor(0.9, h.Count()) }

// hasDistribution reports whether a variant's histogram is worth drawing. It is not if it lacks the slowest
// requests, because of an overload or a downtime.
func hasDistribution(v *answer.VariantSummary) bool {
	return isDrawable(v.Latency) && !v.MissesRate() && !v.HidesDowntime
}

// selectLatencies returns the histograms of the operation type that was judged, or
// else of all operations. It returns nil if no variant has a histogram that is worth drawing.
func selectLatencies(r *report.Report) *latencies {
	s := selectVariants(r, hasDistribution)
	if s == nil {
		return nil
	}
	op := results.AllOperations
	if m, ok := results.LookupMetric(r.ResultOf(s.variants[s.reference].Variant.ID).DecidingMetric()); ok {
		op = m.Operation()
	}
	all := &latencies{selection: s, requests: "requests"}
	ofType := &latencies{selection: s, requests: results.PluralOperation(op)}
	for _, v := range s.variants {
		all.histograms = append(all.histograms, v.Latency)
		if h := v.OperationLatency[op]; isDrawable(h) {
			ofType.histograms = append(ofType.histograms, h)
		} else if !v.Variant.Mixed() && v.Variant.HasOperation(op) { // it has no other operations
			ofType.histograms = append(ofType.histograms, v.Latency)
		}
	}
	if op != results.AllOperations && len(ofType.histograms) == len(s.variants) {
		return ofType
	}
	return all
}

// percentileChart plots latency by percentile as HdrHistogram's plotter does, with 1/(1-p) on a
// logarithmic x axis and a line for each selected variant. It returns nil if there are no histograms.
func percentileChart(r *report.Report) *chart.Chart {
	l := selectLatencies(r)
	if l == nil {
		return nil
	}
	var all []chart.Series
	var hi, nines float64
	lo := math.Inf(1)
	minMedian := math.Inf(1)
	hasFailures := false
	for i, h := range l.histograms {
		line := percentileSeries(l.variants[i], h, l.label(i))
		all = append(all, line)
		lo = min(lo, line.Points[0].Y.Center)
		last := line.Points[len(line.Points)-1]
		hi = max(hi, last.Y.Center)
		nines = max(nines, math.Ceil(last.X))
		minMedian = min(minMedian, float64(h.Quantile(0.5)))
		hasFailures = hasFailures || h.Failed > 0
	}

	x := chart.Linear(max(1, nines))
	x.Title = "percentile of " + l.requests + ", 1/(1-p) log scale"
	for n := 0.0; n <= max(1, nines); n++ {
		x.Ticks = append(x.Ticks, chart.Tick{Value: n, Label: formatNines(n)})
	}
	y := chart.Linear(hi)
	if hi > maxLinearTail*minMedian {
		y = chart.Log(max(1, lo), max(1, hi))
	}
	c := &chart.Chart{
		Title:    l.title("Latency by percentile"),
		Takeaway: l.describeFailures(),
		X:        x,
		Y:        y.Labeled("latency", humanize.Latency[float64]),
	}
	c.AddSeries(all...)

	c.AddCaption(describeRepetitions(l.variants...))
	if hasFailures {
		c.AddCaption("A line ends at the highest percentile that has enough samples and no failed requests.")
	} else {
		c.AddCaption("A line ends at the highest percentile that has enough samples.")
	}
	if slices.ContainsFunc(all, hasBounds) {
		c.AddCaption("Percentiles with a hollow marker are lower bounds.")
	}
	c.AddCaption(l.note)
	return c
}

func hasBounds(line chart.Series) bool {
	return slices.ContainsFunc(line.Points, func(p chart.Point) bool { return p.Hollow })
}

// percentileSeries returns the line of a variant's percentiles for the requests in h, which is one of its
// histograms. Its x values count nines: 2 is the 99th percentile. It has a marker at each whole nine, and
// where its failed requests begin.
func percentileSeries(v *answer.VariantSummary, h *results.Histogram, name string) chart.Series {
	// The slowest acknowledged request is at the quantile 1-(Failed+1)/total, rounded up.
	total := float64(h.Count() + h.Failed)
	slowest := math.Log10(total / (float64(h.Failed) + 1))
	end := min(maxNines, slowest, math.Log10(total/answer.MinSamples))
	line := chart.Series{Name: name}
	for step := 0.0; ; step++ {
		nines := min(end, step/stepsPerNine)
		latency := statedPercentile(v, h, 1-math.Pow(10, -nines))
		p := chart.Point{X: nines, Y: latency}
		switch {
		case nines == slowest || latency.Center >= float64(results.FailedLatencyNs):
			end = nines
			p.Y.Center = float64(h.MaxNs)
			p.Tooltip = phrase.Join(", ", name, "slowest: "+phrase.Slowest(h.MaxNs))
		case nines > 0 && nines == math.Trunc(nines):
			value := phrase.Estimate(results.MetricByKey(results.MetricP99), latency)
			p.Tooltip = phrase.Join(", ", name, formatNines(nines)+": "+value)
			p.Hollow = latency.Censored
		}
		line.Points = append(line.Points, p)
		if nines == end {
			return line
		}
	}
}

// formatNines formats the percentile that has a whole number of nines: "99.9%" for 3.
func formatNines(nines float64) string {
	return strconv.FormatFloat(100-100*math.Pow(10, -nines), 'f', max(0, int(nines)-2), 64) + "%"
}

// hasSamplesFor reports whether a histogram has enough samples for a reliable percentile.
func hasSamplesFor(h *results.Histogram, metric *results.Metric) bool {
	return answer.HasSamplesFor(metric.Quantile, h.Count()+h.Failed)
}

// statedPercentile returns a percentile of the requests in h, which is one of the variant's histograms.
// If the tables have that percentile, it is their value, which can be more precise than a bucket of h.
func statedPercentile(v *answer.VariantSummary, h *results.Histogram, quantile float64) stats.Estimate {
	op := results.AllOperations
	for name, ofType := range v.OperationLatency {
		if ofType == h {
			op = name
		}
	}
	const rounding = 1e-9
	for _, m := range results.Percentiles(op) {
		if e := v.Metrics[m.Key]; math.Abs(m.Quantile-quantile) < rounding && e.Center > 0 {
			return stats.Estimate{Center: e.Center, Censored: e.Censored}
		}
	}
	return stats.Estimate{Center: float64(h.Quantile(quantile))}
}

// describeFailures says why a line ends before p99, if that is because of failed requests.
func (l *latencies) describeFailures() string {
	p99 := results.MetricByKey(results.MetricP99)
	for i, h := range l.histograms {
		if results.IsFailedLatency(p99.Key, statedPercentile(l.variants[i], h, p99.Quantile).Center) {
			failed := float64(h.Failed) / float64(h.Count()+h.Failed)
			return withCondition(l.names[i], fmt.Sprintf("%s of the %s failed, so there is no %s.",
				humanize.Percent(failed), l.requests, p99.Name))
		}
	}
	return ""
}
