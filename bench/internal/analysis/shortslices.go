package analysis

import (
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// isPooled reports whether comparisons with a baseline use the pooled regression, which requires
// throughput that was measured in short slices.
func isPooled(metric string, baseline *Samples) bool {
	return results.IsThroughput(metric) && len(baseline.shortSliceTrials) > 0
}

// MinRepetitions returns the number of repetitions from which comparisons with a baseline can have a
// confidence interval.
func MinRepetitions(metric string, baseline *Samples) int {
	if isPooled(metric, baseline) {
		return stats.MinPooledRepetitions
	}
	return stats.MinRepetitions
}

// pooledRatios compares variants with a baseline by one regression over all trials that were
// interleaved with them. The intervals hold simultaneously at the given confidence level.
func (a *Analyzer) pooledRatios(
	metric string, level float64, baseline *Samples, variants []*Samples,
) []stats.Estimate {
	// The regression knows variants by number. 0 is the baseline.
	numbers := map[*Samples]int{baseline: 0}
	var compared []int
	for i, v := range variants {
		numbers[v] = i + 1
		compared = append(compared, i+1)
	}
	estimates := stats.PooledRatios(a.observations(metric, numbers), compared, level)

	// If memory splits a repetition into several groups, the regression may be unable to link a variant
	// to its baseline. The two can still be paired by repetition.
	for i, paired := range pairedRatios(metric, level, baseline, variants) {
		if !estimates[i].HasInterval() && paired.N > estimates[i].N {
			estimates[i] = paired
		}
	}
	return estimates
}

// observations returns the values of all trials that were interleaved with one of the numbered variants. It gives
// further numbers to the variants that it meets among them.
func (a *Analyzer) observations(metric string, numbers map[*Samples]int) []stats.Observation {
	number := func(v *Samples) int {
		if _, ok := numbers[v]; !ok {
			numbers[v] = len(numbers)
		}
		return numbers[v]
	}

	groups := map[int]bool{}
	for v := range numbers {
		for _, t := range v.shortSliceTrials {
			groups[t.ShortSlices.Group] = true
		}
	}

	var observations []stats.Observation
	for i := range a.Run.Variants {
		v := a.samples[a.Run.Variants[i].ID]
		// Unless it is being compared itself, an A/A control is one more cluster of its baseline.
		countsAs := v
		if _, isCompared := numbers[v]; !isCompared && v.Variant.Role == results.RoleAA {
			countsAs = a.samples[a.Run.Design.GroupOf(v.Variant.ID).Control.Original]
		}
		for _, t := range v.shortSliceTrials {
			if value, _ := results.MetricByKey(metric).Value(t); value > 0 && groups[t.ShortSlices.Group] {
				observations = append(observations, stats.Observation{
					Variant:     number(countsAs),
					Block:       t.ShortSlices.Group,
					Value:       value,
					LogVariance: t.ShortSlices.LogVariance,
				})
			}
		}
	}
	return observations
}
