package answer

import (
	"math"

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

// SampleCount is the number of samples behind a percentile.
type SampleCount struct {
	Quantile float64 // from 0 to 1
	Samples  uint64  // including the failed ones
}

// SamplesBehind returns the number of samples behind an estimate of a metric, and the number that it
// needs. A metric that is not a percentile needs none.
func (v *VariantSummary) SamplesBehind(metric string, e stats.Estimate) (actual, needed uint64) {
	count, isPercentile := v.SampleCounts[metric]
	switch {
	case !isPercentile, results.IsFailedLatency(metric, e.Center): // failures are never hidden
		return 0, 0
	case metric == results.MetricSnapshotP99:
		return count.Samples, results.MinSnapshotSamples
	}
	return count.Samples, samplesFor(count.Quantile)
}

// Supports reports whether the variant has enough samples for an estimate of a metric.
func (v *VariantSummary) Supports(metric string, e stats.Estimate) bool {
	actual, needed := v.SamplesBehind(metric, e)
	return actual >= needed
}
