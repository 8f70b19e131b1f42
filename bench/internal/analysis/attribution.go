package analysis

import (
	"slices"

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
	if m.Quantile >= 1-results.SlowestShare {
		subset = stage.SlowestRequests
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

// commitParts are the stages that Commit stands for.
var commitParts = []stage.Stage{stage.FlowControl, stage.Replication, stage.Disk}

// largestIncrease returns the stage whose mean increases the most from faster to slower, and that
// increase in nanoseconds. It considers only increases that are significant after a Bonferroni
// correction, and returns 0 if there are none.
//
// Time can also just move between stages, as it does from flow control to replication without pacing. The decreases
// of the other stages are therefore deducted, and the result is 0 if the stage then no longer leads.
func largestIncrease(
	faster, slower *Samples, stages []stage.Stage, subset stage.Subset,
) (largest stage.Stage, ns float64) {
	// The parts of the commit can be compared only if both variants have timed them throughout.
	commitKey := stage.Commit.Key(subset)
	isUnsplit := faster.Estimate(commitKey).Center > 0 || slower.Estimate(commitKey).Center > 0
	stages = slices.DeleteFunc(slices.Clone(stages), func(s stage.Stage) bool {
		if isUnsplit {
			return slices.Contains(commitParts, s)
		}
		return s == stage.Commit
	})

	level := 1 - (1-stats.Confidence)/float64(len(stages))
	var second, moved float64
	for _, s := range stages {
		parts := []stage.Stage{s}
		if s == stage.Commit {
			parts = append(parts, commitParts...)
		}
		increase := increaseOf(faster, slower, subset, level, parts...).Center
		second = max(second, min(ns, increase))
		if increase > ns {
			largest = s
			ns = increase
		}
		moved += increaseOf(slower, faster, subset, level, parts...).Center
	}
	if ns-moved < second {
		return "", 0
	}
	return largest, ns - moved
}

// increaseOf returns the difference between the times that two variants report for some stages together.
// It is zero unless the slower one's trials take significantly longer there.
func increaseOf(faster, slower *Samples, subset stage.Subset, level float64, stages ...stage.Stage) stats.Estimate {
	from, fromTrials := faster.timeIn(stages, subset)
	to, toTrials := slower.timeIn(stages, subset)
	paired := stats.PairedDifference(toTrials, fromTrials, level)
	switch {
	case from.N == 0 || paired.Lo <= 0: // Lo is 0 without an interval
		return stats.Estimate{}
	case subset == stage.SlowestRequests: // the interval is about the slowest requests of each trial, not of all
		return stats.Estimate{Center: to.Center - from.Center, N: paired.N}
	}
	return paired.WithCenter(to.Center - from.Center)
}

// timeIn returns the time in some stages together, over all repetitions and in each.
func (s *Samples) timeIn(stages []stage.Stage, subset stage.Subset) (sum stats.Estimate, sums []float64) {
	first := s.Estimate(stages[0].Key(subset))
	sum = stats.Estimate{Center: first.Center, N: first.N}
	sums = slices.Clone(s.values[stages[0].Key(subset)])
	for _, stage := range stages[1:] {
		sum.Center += s.Estimate(stage.Key(subset)).Center
		parts := s.values[stage.Key(subset)]
		for i := range min(len(sums), len(parts)) {
			sums[i] += parts[i]
		}
	}
	return sum, sums
}
