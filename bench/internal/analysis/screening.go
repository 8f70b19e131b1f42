package analysis

import (
	"cmp"
	"math"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// Speedup says how much better a variant was than its baseline by one metric. It has no confidence interval.
type Speedup struct {
	// Metric is the key of the metric. It is empty if Factor is not the result of comparing two values.
	Metric string
	// Factor is above 1 if the variant was better. It is 1 if there is no difference or no value.
	Factor float64
	// DirectionOnly is as in [stats.Estimate].
	DirectionOnly bool
}

// Speedups compares a variant with its baseline, so that a single trial can select what to measure properly.
// primary refers to the metric that judges the two, and secondary to the best of those that count beside it.
// The factor of primary is 0 if the variant cannot handle the load, and infinite if only the baseline cannot.
// That of secondary is infinite if the variant ends an overload, under which latency grows without bound.
func (a *Analyzer) Speedups(id string) (primary, secondary Speedup) {
	v := a.samples[id]
	g := a.Run.Design.GroupOf(id)
	baseline := a.samples[g.Baseline]
	goal := a.goalMetric(g) // the trials that follow have more samples, but no more snapshots
	metric := standIn(goal, func(percentile string) bool { return needsStandIn(goal, percentile, v, baseline) })
	same := Speedup{Factor: 1}
	switch {
	case v.FindProblem(metric, baseline) != nil:
		return Speedup{Factor: 0}, same
	case baseline.FindProblem(metric, v) != nil:
		return Speedup{Factor: math.Inf(1)}, same
	}

	speedup := func(metric string) Speedup {
		value, usual := v.statistic(metric).Value, baseline.statistic(metric).Value
		isBound := cmp.Or(checkSnapshots(metric, v), checkSnapshots(metric, baseline)) != nil
		if hasValues := value > 0 && usual > 0; !hasValues || isBound {
			return same
		}
		s := Speedup{Metric: metric, Factor: usual / value}
		if results.Direction(metric) == stats.HigherIsBetter {
			s.Factor = value / usual
		}
		s.DirectionOnly = hasOnlyDirection(metric, v, baseline, stats.Estimate{})
		return s
	}
	if baseline.MissesRate() && !v.MissesRate() {
		return speedup(metric), Speedup{Factor: math.Inf(1)}
	}
	secondary = same
	for _, other := range a.sideEffectMetrics(metric, baseline, nil) {
		if s := speedup(other); haveSameLoad(v, baseline) && s.Factor > secondary.Factor {
			secondary = s
		}
	}
	return speedup(metric), secondary
}
