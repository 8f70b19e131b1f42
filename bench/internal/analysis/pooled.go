package analysis

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/stat"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

const (
	// maxIntervalRatio is the widest interval of a percentile, as its upper end over its lower one, that tells something.
	maxIntervalRatio = 2
	// maxQueuePersistence is beyond what lasting finds for a queue that the trials saw often enough.
	maxQueuePersistence = 0.05
)

// trialLatency has the response times of a trial, with its failed operations.
type trialLatency struct {
	results.Latency
	failed uint64
}

// tailOf returns the response times of one operation type, or of results.AllOperations.
func tailOf(t *results.Trial, op string) trialLatency {
	_, failed := t.Counts(op)
	return trialLatency{t.Response[op], failed}
}

func (t *trialLatency) operations() float64 { return float64(t.Count + t.failed) }

// tooShort reports whether trials at a fixed rate were too short for a percentile.
func (b *blockFigures) tooShort(metric string) bool {
	e := b.estimate(metric)
	return b.variant.Rate() > 0 && results.IsLatency(metric) && (e.Hi > maxIntervalRatio*e.Lo || queuePersistence(b.series) > maxQueuePersistence)
}

// pooledPercentile returns a percentile of the operations of all trials together. Slow operations come in clusters, so that the
// median of the trials' percentiles would leave out the rare ones. The interval is by trials, each with whole clusters.
func pooledPercentile(trials []trialLatency, quantile float64) stats.Estimate {
	var without []float64
	for i := range trials {
		without = append(without, percentileOf(slices.Delete(slices.Clone(trials), i, i+1), quantile))
	}
	return stats.Jackknife(percentileOf(trials, quantile), without, confidence)
}

// queuePersistence returns the covariance of the logarithms of successive median latencies. It is large if queues last for
// seconds: then a trial has seen few of them, and began without any.
func queuePersistence(trials [][]results.Point) float64 {
	var now, next []float64
	for _, series := range trials {
		for i := range series[:max(1, len(series))-1] {
			if series[i].P50Ns > 0 && series[i+1].P50Ns > 0 {
				now, next = append(now, math.Log(float64(series[i].P50Ns))), append(next, math.Log(float64(series[i+1].P50Ns)))
			}
		}
	}
	return stat.Covariance(now, next, nil)
}

// percentileOf finds the latency that the allowed number of operations exceeds.
func percentileOf(trials []trialLatency, quantile float64) float64 {
	allowed := 0.0
	for _, l := range trials {
		allowed += (1 - quantile) * l.operations()
	}
	lo, hi := 1.0, float64(results.FailedLatencyNs)
	for range 50 {
		slower, middle := 0.0, math.Sqrt(lo*hi)
		for i := range trials {
			slower += slowerThan(&trials[i], middle)
		}
		if slower > allowed {
			lo = middle
		} else {
			hi = middle
		}
	}
	return hi
}

// slowerThan estimates how many operations exceed a latency: from one known percentile to the next, the tail of a queue
// falls exponentially.
func slowerThan(l *trialLatency, ns float64) float64 {
	n, from, share := l.operations(), 0.0, 1.0
	for _, p := range []struct {
		ns    int64
		share float64
	}{{l.P50Ns, 0.5}, {l.P90Ns, 0.1}, {l.P99Ns, 0.01}, {l.P999Ns, 0.001}, {l.MaxNs, 1 / n}} {
		if to := float64(p.ns); ns < to {
			return max(float64(l.failed), n*share*math.Pow(min(p.share/share, 1), (ns-from)/(to-from)))
		}
		from, share = float64(p.ns), min(share, p.share)
	}
	return 0
}
