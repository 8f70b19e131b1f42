package analysis

import (
	"math"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// Speedups says how much better a variant was than its baseline, without a confidence interval, so that a
// single trial can select what to measure properly. primary refers to the metric that judges the two, and
// secondary to the best of those that count beside it. Both are 1 if there is no difference or no value.
// primary is 0 if the variant cannot handle the load, and infinite if only the baseline cannot.
// secondary is infinite if the variant ends an overload, under which latency grows without bound.
func (a *Analyzer) Speedups(id string) (primary, secondary float64) {
	v := a.samples[id]
	g := a.Run.Design.GroupOf(id)
	baseline := a.samples[g.Baseline]
	metric := a.PrimaryMetric(g)
	switch {
	case v.FindProblem(metric, baseline) != nil:
		return 0, 1
	case baseline.FindProblem(metric, v) != nil:
		return math.Inf(1), 1
	}

	speedup := func(metric string) float64 {
		value, usual := v.statistic(metric).Value, baseline.statistic(metric).Value
		switch hasValues := value > 0 && usual > 0; {
		case !hasValues:
			return 1
		case results.Direction(metric) == stats.HigherIsBetter:
			return value / usual
		}
		return usual / value
	}
	if baseline.Overloaded && !v.Overloaded {
		return speedup(metric), math.Inf(1)
	}
	secondary = 1
	for _, other := range a.sideEffectMetrics(metric, baseline, nil) {
		if haveSameLoad(v, baseline) {
			secondary = max(secondary, speedup(other))
		}
	}
	return speedup(metric), secondary
}
