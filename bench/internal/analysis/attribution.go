package analysis

import (
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// minFraction is the smallest part of a difference in latency that an attribution does not neglect.
const minFraction = 0.1

// Attribute finds the stage in which the slower variant loses the most time: that of its
// slowest 1% of requests if the metric is p99 or above, and otherwise that of all. It returns nil
// unless these are significantly slower and that stage accounts for a tenth of it or more. If that
// holds for both writes and gets, it explains those that lose more. It does not explain a path whose
// stages exceed the latency by a tenth of the difference or more.
func Attribute(metric string, faster, slower *Samples) *answer.Attribution {
	if !results.IsThroughput(metric) && !results.IsLatency(metric) { // averages cannot explain a single event
		return nil
	}
	m := results.MetricByKey(metric)
	subset := stage.AllRequests
	switch size := results.SizeClassOf(m.Operation()); {
	case m.Quantile >= 1-results.SlowestShare:
		subset = stage.SlowestOf(size)
	case size != "": // the mean covers both sizes
		return nil
	}

	var largest *answer.Attribution
	var largestNs float64
	for _, path := range pathsOf(m.Operation()) {
		extra := increaseOf(faster, slower, subset, stats.Confidence, path.Total())
		if extra.Center <= largestNs {
			continue
		}
		minNs := minFraction * extra.Center
		if max(faster.excessOfStages(path, subset), slower.excessOfStages(path, subset)) >= minNs {
			continue
		}
		if stage, ns := largestIncrease(faster, slower, path.Stages(), subset); ns >= minNs {
			largestNs = extra.Center
			largest = &answer.Attribution{
				Slower:       slower.Variant.ID,
				Faster:       faster.Variant.ID,
				Subset:       subset,
				ExtraLatency: extra,
				Stage:        stage,
				Fraction:     ns / extra.Center,
			}
		}
	}
	return largest
}

// excessOfStages returns by how many nanoseconds the stages on the nodes exceed the latency that the clients
// saw. The nodes have then timed other requests too, such as slow ones from the end of the warm-up, and it
// is unknown which stage is too long.
func (s *Samples) excessOfStages(path stage.Path, subset stage.Subset) float64 {
	return max(0, -s.Estimate(path.Remainder().Key(subset)).Center)
}

// largestIncrease returns the stage whose mean increases the most from faster to slower, and that
// increase in nanoseconds. It considers only increases that are significant after a Bonferroni
// correction, and returns 0 if there are none.
//
// Time can also just move between stages, as it does from flow control to replication without pacing. The decreases
// of the other stages are therefore deducted, and the result is 0 if the stage then no longer leads.
func largestIncrease(
	faster, slower *Samples, stages []stage.Stage, subset stage.Subset,
) (largest stage.Stage, ns float64) {
	level := 1 - (1-stats.Confidence)/float64(len(stages))
	var second, moved float64
	for _, s := range stages {
		increase := increaseOf(faster, slower, subset, level, s).Center
		second = max(second, min(ns, increase))
		if increase > ns {
			largest = s
			ns = increase
		}
		moved += increaseOf(slower, faster, subset, level, s).Center
	}
	if ns-moved < second {
		return "", 0
	}
	return largest, ns - moved
}

// increaseOf returns the difference between the times that two variants report for a stage. It is
// zero unless the slower one's trials take significantly longer there.
func increaseOf(faster, slower *Samples, subset stage.Subset, level float64, s stage.Stage) stats.Estimate {
	key := s.Key(subset)
	from, to := faster.Estimate(key), slower.Estimate(key)
	paired := stats.PairedDifference(slower.values[key], faster.values[key], level)
	switch {
	case from.N == 0 || paired.Lo <= 0: // Lo is 0 without an interval
		return stats.Estimate{}
	case subset != stage.AllRequests: // the interval is about the slowest requests of each trial, not of all
		return stats.Estimate{Center: to.Center - from.Center, N: paired.N}
	}
	return paired.WithCenter(to.Center - from.Center)
}
