package analysis

import (
	"math"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// MinSamples is the number of samples that a figure must rest on to be printed or drawn: the
// requests that were slower than a percentile, or the samples of a CPU profile that fell into a
// function or a layer. Such a count has a relative standard error of about a third.
const MinSamples = 10

// HasSamplesFor reports whether so many requests, including failed ones, are enough for a latency
// quantile: 20 for the median, and 1,000 for p99. The maximum needs only one.
func HasSamplesFor(quantile float64, requests uint64) bool { return requests >= samplesFor(quantile) }

func samplesFor(quantile float64) uint64 {
	if quantile == 1 {
		return 1
	}
	return uint64(math.Round(MinSamples / (1 - quantile)))
}

// sampleCount is the number of samples behind a percentile, including failed ones.
type sampleCount struct {
	quantile float64
	samples  uint64
}

// sampleCount returns the number of samples behind an estimate of a metric, and the number that it
// needs. A metric that is not a percentile needs none.
func (v *VariantSummary) sampleCount(metric string, e stats.Estimate) (actual, needed uint64) {
	count, isPercentile := v.sampleCounts[metric]
	switch {
	case !isPercentile, IsFailedLatency(metric, e.Center): // failures are never hidden
		return 0, 0
	case metric == results.MetricSnapshotP99:
		return count.samples, results.MinSnapshotSamples
	}
	return count.samples, samplesFor(count.quantile)
}

// Supports reports whether the variant has enough samples for an estimate of a metric.
func (v *VariantSummary) Supports(metric string, e stats.Estimate) bool {
	actual, needed := v.sampleCount(metric, e)
	return actual >= needed
}

// checkSampleCounts warns about the variant that is furthest from having enough samples for its
// primary metric. Any other such metric is left out, but the run has no result without this one.
func (a *Analyzer) checkSampleCounts(variants []VariantSummary) []results.Warning {
	var worst []results.Warning
	lowestShare := 1.0
	for i := range variants {
		v := &variants[i]
		if v.Variant.Role != results.RoleMeasured || !v.Worked() {
			continue
		}
		metric := a.PrimaryMetric(a.Run.Design.GroupOf(v.Variant.ID))
		actual, needed := v.sampleCount(metric, v.Metrics[metric])
		if actual == 0 || float64(actual) >= lowestShare*float64(needed) {
			continue
		}
		lowestShare = float64(actual) / float64(needed)
		w := results.WarnFewSamples.New("metric", results.MetricByKey(metric).Name,
			"requests", humanize.Plural(int(actual), "request"), "needed", needed)
		w.Subject = v.Variant.Name
		w.Estimate.Center = lowestShare
		worst = []results.Warning{w.About(v.Variant.ID)}
	}
	return worst
}
