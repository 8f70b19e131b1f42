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

// trialLatency is the latency distribution of one trial, including its failed operations.
type trialLatency struct {
	results.Latency
	failed uint64
}

// newTrialLatency returns the distribution for one operation type, or for results.AllOperations.
func newTrialLatency(t *results.Trial, op string) trialLatency {
	_, failed := t.Counts(op)
	return trialLatency{Latency: t.Response[op], failed: failed}
}

func (l *trialLatency) operations() float64 { return float64(l.Count + l.failed) }

// countSlowerThan estimates how many operations took longer than ns. Between two recorded
// percentiles it interpolates exponentially, which is how the tail of a queue decays.
func (l *trialLatency) countSlowerThan(ns float64) float64 {
	n := l.operations()
	percentiles := []struct {
		ns     int64
		slower float64 // fraction of the operations
	}{
		{ns: l.P50Ns, slower: 0.5},
		{ns: l.P90Ns, slower: 0.1},
		{ns: l.P99Ns, slower: 0.01},
		{ns: l.P999Ns, slower: 0.001},
		{ns: l.MaxNs, slower: 1 / n},
	}
	from := 0.0
	slower := 1.0
	for _, p := range percentiles {
		if l.MaxAckedNs > 0 && p.ns >= results.FailedLatencyNs {
			// No operation took a time between the slowest success and the latency of a failure.
			p.ns, p.slower = l.MaxAckedNs, float64(l.failed)/n
		}
		to := float64(p.ns)
		if ns < to {
			decay := math.Pow(min(p.slower/slower, 1), (ns-from)/(to-from))
			return max(float64(l.failed), n*slower*decay)
		}
		from = to
		slower = min(slower, p.slower)
	}
	return float64(l.failed)
}

// pooledPercentile estimates a percentile over the operations of all trials together. Slow
// operations come in bursts, so the median of the trials' percentiles would miss rare bursts. The
// confidence interval is a jackknife over trials, because each trial contains whole bursts.
func pooledPercentile(trials []trialLatency, quantile float64) stats.Estimate {
	var leaveOneOut []float64
	for i := range trials {
		others := slices.Delete(slices.Clone(trials), i, i+1)
		leaveOneOut = append(leaveOneOut, percentileOf(others, quantile))
	}
	return stats.Jackknife(percentileOf(trials, quantile), leaveOneOut, confidence)
}

// percentileOf finds a quantile of the trials' combined latencies by bisection on a log scale.
func percentileOf(trials []trialLatency, quantile float64) float64 {
	allowed := 0.0 // the number of operations that may be slower
	for _, l := range trials {
		allowed += (1 - quantile) * l.operations()
	}
	lo := 1.0
	hi := float64(results.FailedLatencyNs)
	for range 50 {
		middle := math.Sqrt(lo * hi)
		slower := 0.0
		for i := range trials {
			slower += trials[i].countSlowerThan(middle)
		}
		if slower > allowed {
			lo = middle
		} else {
			hi = middle
		}
	}
	return hi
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
