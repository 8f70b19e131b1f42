package analysis

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/stat"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

const (
	// maxIntervalRatio is the largest ratio of a percentile's upper to its lower confidence bound at
	// which the estimate is still informative.
	maxIntervalRatio = 2
	// maxQueuePersistence is the largest queuePersistence at which trials see enough queueing
	// episodes to estimate a percentile.
	maxQueuePersistence = 0.05
)

// pooledPercentile estimates a percentile over the operations of all trials together. Slow
// operations come in bursts, so the median of the trials' percentiles would miss rare bursts. The
// confidence interval is a jackknife over trials, because each trial contains whole bursts.
func pooledPercentile(trials []*results.Histogram, quantile float64) stats.Estimate {
	all := results.MergeHistograms(trials...)
	var leaveOneOut []float64
	for _, trial := range trials {
		leaveOneOut = append(leaveOneOut, float64(all.Without(trial).Quantile(quantile)))
	}
	return stats.Jackknife(float64(all.Quantile(quantile)), leaveOneOut, confidence)
}

// pooledMaximum returns the largest of the trials' maximums, ignoring those that are NaN. Unlike the
// histograms, they include the operations that were still waiting at the end. It has no confidence
// interval, because no sample bounds a maximum from above.
func pooledMaximum(maximums []float64) stats.Estimate {
	known := slices.DeleteFunc(slices.Clone(maximums), math.IsNaN)
	if len(known) == 0 {
		return stats.Estimate{}
	}
	return stats.Estimate{Center: slices.Max(known), N: len(known)}
}

// tooShort reports whether open-loop trials were too short to estimate a latency percentile.
func (s *Samples) tooShort(metric string) bool {
	if s.Variant.Rate() <= 0 || !results.IsLatency(metric) {
		return false
	}
	e := s.Estimate(metric)
	return e.Hi > maxIntervalRatio*e.Lo || queuePersistence(s.timeSeries) > maxQueuePersistence
}

// queuePersistence returns the lag-1 autocovariance of the logarithm of the median latency. It is
// large if queues persist for seconds. A trial then sees few queueing episodes, and is biased by
// having started with an empty queue.
func queuePersistence(trials [][]results.Point) float64 {
	var current, next []float64
	for _, points := range trials {
		for i := 1; i < len(points); i++ {
			if points[i-1].P50Ns > 0 && points[i].P50Ns > 0 {
				current = append(current, math.Log(float64(points[i-1].P50Ns)))
				next = append(next, math.Log(float64(points[i].P50Ns)))
			}
		}
	}
	return stat.Covariance(current, next, nil)
}
