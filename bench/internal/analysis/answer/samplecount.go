package answer

import "math"

// MinSamples is the number of samples that a figure must rest on to be printed or drawn: the
// requests that were slower than a percentile, or the samples of a CPU profile that fell into a
// function or a layer. Such a count has a relative standard error of about a third.
const MinSamples = 10

// HasSamplesFor reports whether so many requests, including failed ones, are enough for a latency
// quantile: 20 for the median, and 1,000 for p99. The maximum needs only one.
func HasSamplesFor(quantile float64, requests uint64) bool { return requests >= SamplesFor(quantile) }

// SamplesFor returns the number of requests that a latency quantile needs.
func SamplesFor(quantile float64) uint64 {
	if quantile == 1 {
		return 1
	}
	return uint64(math.Round(MinSamples / (1 - quantile)))
}
