package analysis

import (
	"cmp"
	"math"
	"slices"
	"time"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/internal/xslices"
)

// The p99 is that of the requests of all trials together, and so are the slowest 1%: if one trial has
// stalled, they may all be its requests. A trial records the stages of only its own slowest 1%, so the
// time that it contributes is divided among the stages in their proportions.

// slowestQuantile is the quantile at which the slowest requests begin.
const slowestQuantile = 1 - results.SlowestShare

// rankedSlowest returns the slowest requests among those by which a variant with some goal is ranked. Under a load with
// large values, these are the small ones, unless the goal is about the large ones; see [Analyzer.goalMetric].
func (s *Samples) rankedSlowest(path stage.Path, goal results.Goal) stage.Subset {
	subset := stage.SlowestSmall
	if m, ok := results.LookupMetric(goal.Metric); ok && results.IsOfLargeRequests(m.Key) {
		subset = stage.SlowestLarge
	}
	if slices.ContainsFunc(s.trials, func(t *results.Trial) bool { return recordedStages(path, subset, t) != nil }) {
		return subset
	}
	return stage.SlowestRequests
}

// estimateSlowest estimates the stages of some slowest requests of a path. It withholds them if there are
// too few, if a closed loop has omitted them, or if those requests belong to a trial that has no stages.
func (s *Samples) estimateSlowest(path stage.Path, subset stage.Subset) {
	var trials []*results.Trial
	var requests uint64
	for _, t := range s.trials {
		if b := recordedStages(path, subset, t); b != nil && hasSlowest(b) {
			trials = append(trials, t)
			requests += b.Requests()
		}
	}
	if !answer.HasSamplesFor(slowestQuantile, requests) || s.HidesDowntime {
		return
	}

	ops := operationsOf(path, subset.Size(), &s.Variant)
	weights := tailWeights(trials, ops)
	means := map[stage.Stage]float64{}
	for i, t := range trials {
		b := recordedStages(path, subset, t)
		parts, totalNs := divideLatency(path, b, subset)
		weight := float64(b.Requests()) / float64(requests)
		if weights != nil && totalNs > 0 {
			weight = weights[i]
		}
		for _, part := range append(parts, stage.Time{Stage: path.Total(), MeanNs: totalNs}) {
			means[part.Stage] += weight * part.MeanNs
		}
	}

	// The total and the p99 can each be off by a bucket, which must not reverse their order.
	const maxRounding = 1 + 2*results.MaxBucketWidth
	rounding := 1.0
	if totalNs := means[path.Total()]; weights != nil && totalNs > 0 {
		rounding = max(1, s.lowestP99(ops)/totalNs)
	}
	if rounding > maxRounding {
		return
	}
	for st, ns := range means {
		s.slowestStages[st.Key(subset)] = stats.Estimate{Center: rounding * ns, N: len(trials)}
	}
}

// hasSlowest reports whether the slowest 1% of a trial are at least one request.
func hasSlowest(b *results.Breakdown) bool { return float64(b.Requests())*results.SlowestShare >= 1 }

// operationsOf returns the operation types under which a variant reports the latency of the path, for a size
// class or for all sizes.
func operationsOf(p stage.Path, size string, v *results.Variant) []string {
	ops := xslices.Filter(v.ReportedOperations(), func(op string) bool {
		return results.SizeClassOf(op) == size && slices.Equal(pathsOf(op), []stage.Path{p})
	})
	if len(ops) == 0 {
		return []string{cmp.Or(size, results.AllOperations)}
	}
	return ops
}

// lowestP99 returns a lower bound for the p99 of some operation types together, in nanoseconds.
func (s *Samples) lowestP99(ops []string) float64 {
	lowest := math.Inf(1)
	for _, op := range ops {
		for _, m := range results.Percentiles(op) {
			if m.Quantile == slowestQuantile {
				lowest = min(lowest, s.statistic(m.Key).Value)
			}
		}
	}
	return lowest
}

// tailWeights returns the weights with which the means of the trials' own slowest 1% add up to the mean
// of the requests above their common p99. It returns nil if that is unknown or falls on a failure.
func tailWeights(trials []*results.Trial, ops []string) []float64 {
	var histograms []*results.Histogram
	for _, t := range trials {
		var parts []*results.Histogram
		for _, op := range ops {
			if h := t.HistogramOf(op); h != nil {
				parts = append(parts, h)
			}
		}
		histograms = append(histograms, results.MergeHistograms(parts...))
	}
	p99 := results.MergeHistograms(histograms...).Quantile(slowestQuantile)
	if p99 == 0 || p99 >= time.Duration(results.FailedLatencyNs) {
		return nil
	}

	var slowest float64
	for _, h := range histograms {
		count, _ := h.Tail(p99)
		slowest += count
	}
	weights := make([]float64, len(trials))
	for i, h := range histograms {
		if count, meanNs := h.Tail(p99); count > 0 {
			acknowledged := results.Histogram{MaxNs: h.MaxNs, Buckets: h.Buckets}
			_, ownMeanNs := h.Tail(acknowledged.Quantile(slowestQuantile))
			weights[i] = count / slowest * (meanNs / ownMeanNs)
		}
	}
	return weights
}
