package plot

import (
	"fmt"
	"math"
	"time"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/internal/humanize"
)

// maxBins is the largest number of bins in a histogram, and minBinCount their smallest mean count.
const (
	maxBins     = 48
	minBinCount = 10
)

// histogramChart returns the latency histogram of the baseline, or nil if no variant has a histogram.
func histogramChart(r *report.Report) *chart.Chart {
	l := selectLatencies(r)
	if l == nil {
		return nil
	}
	return histogramChartOf(r, l.variants[l.reference], l.histograms[l.reference], l.requests)
}

// Histogram plots the latency of all requests of a variant. It returns nil if they are too few, or
// if the variant is overloaded.
func Histogram(r *report.Report, v *answer.VariantSummary) *chart.Chart {
	if !hasDistribution(v) {
		return nil
	}
	return histogramChartOf(r, v, v.Latency, "requests")
}

// histogramChartOf plots a variant's histogram up to at least the percentiles that it marks. requests
// names what it counts.
func histogramChartOf(
	r *report.Report, v *answer.VariantSummary, all *results.Histogram, requests string,
) *chart.Chart {
	d := distribution{variant: v, all: all, succeeded: &results.Histogram{MaxNs: all.MaxNs, Buckets: all.Buckets}}
	callouts := d.callouts()
	x, numBins := d.axis(callouts)
	bins, highest := d.bins(x, numBins)
	c := &chart.Chart{
		Title:    phrase.Join(" with ", "Latency histogram", phrase.InSentence(r.TitleOf(v))),
		X:        x.Labeled("latency", humanize.Latency[float64]),
		Y:        chart.Linear(highest).Labeled("share of "+requests, humanize.Percent),
		Bins:     bins,
		Callouts: callouts,
	}
	c.AddCaption(describeRepetitions(v))
	if beyond := d.succeeded.Share(time.Duration(x.At(1)), math.MaxInt64); beyond > 0 {
		c.AddCaption(fmt.Sprintf("The chart omits %s that took over %s.",
			humanize.Count(math.Ceil(beyond*float64(d.succeeded.Count()))), humanize.Latency(x.At(1))))
	}
	if all.Failed > 0 {
		c.AddCaption(fmt.Sprintf("It excludes %s that failed.", humanize.Count(float64(all.Failed))))
	}
	return c
}

// distribution holds the latencies that a histogram chart shows.
type distribution struct {
	variant   *answer.VariantSummary
	all       *results.Histogram
	succeeded *results.Histogram // without the failed requests, which have no latency
}

// quantile returns a quantile of the successful requests, in nanoseconds. It is positive, as a log axis requires.
func (d distribution) quantile(q float64) float64 { return max(1, float64(d.succeeded.Quantile(q))) }

// axis returns the latency axis, which reaches p99 and all callouts, and the number of its bins.
func (d distribution) axis(callouts []chart.Rule) (x chart.Axis, numBins int) {
	numBins = int(min(maxBins, max(maxBins/4, d.succeeded.Count()/minBinCount)))
	tail := d.quantile(0.99)
	for _, c := range callouts {
		tail = max(tail, c.X)
	}
	if tail > maxLinearTail*d.quantile(0.5) {
		x = chart.Log(d.quantile(0), max(tail, d.quantile(1)+1))
		x.WidestLabel = "500 ms"
		return x, numBins
	}
	x = chart.Linear(tail)
	return x, numBins - numBins%x.Steps() // so that the ticks fall on the edges of bins
}

// bins returns the bins that are not empty, and the largest share of the requests in any of them.
func (d distribution) bins(x chart.Axis, numBins int) (bins []chart.Span, highest float64) {
	edge := func(i int) float64 { return x.At(float64(i) / float64(numBins)) }
	for i := range numBins {
		from, to := edge(i), edge(i+1)
		if share := d.succeeded.Share(time.Duration(from), time.Duration(to)); share > 0 {
			tooltip := fmt.Sprintf("%s to %s: %s", humanize.Latency(from), humanize.Latency(to), humanize.Percent(share))
			bins = append(bins, chart.Span{From: from, To: to, Height: share, Tooltip: tooltip})
			highest = max(highest, share)
		}
	}
	return bins, highest
}

// callouts marks the percentiles that the tables state: those that have enough samples, and do not fall among
// the failed requests.
func (d distribution) callouts() []chart.Rule {
	var rules []chart.Rule
	for _, metric := range results.Percentiles(results.AllOperations) {
		e := statedPercentile(d.variant, d.all, metric.Quantile)
		if metric.Quantile < 1 && hasSamplesFor(d.all, metric) && !results.IsFailedLatency(metric.Key, e.Center) {
			rules = append(rules, chart.Rule{X: max(1, e.Center), Label: phrase.Metric(metric.Key, e)})
		}
	}
	return rules
}
