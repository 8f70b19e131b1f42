package analysis

import (
	"math"
	"slices"

	"raftlab/bench/internal/results"
)

// minComparableDifference is the fraction of the largest difference, on a logarithmic scale, from
// which another difference is about as instructive.
const minComparableDifference = 0.8

// MostDifferent returns the IDs of a baseline and of the variant that differs most from it in the
// primary metric. It considers only the variants that worked in real time, and only pairs that the run
// compares with each other. Among pairs with comparable differences, it prefers the one whose leaders
// are busiest, because their profiles take the least time.
//
// If there is no such pair, it returns one variant that worked, or else nil.
func MostDifferent(run *results.Run, summary *Summary) []string {
	return mostDifferent(run, summary, func(id string) bool { return !run.Variant(id).IsSimulated() })
}

// mostDifferent is like MostDifferent, for the variants that are eligible.
func mostDifferent(run *results.Run, summary *Summary, eligible func(id string) bool) []string {
	type pair struct {
		ids        []string
		difference float64
		cost       float64 // proportional to the time that both profiles take
	}
	usable := func(id string) bool { return summary.Variant(id).Worked() && eligible(id) }
	var pairs []pair
	largest := 0.0
	for _, result := range summary.Results {
		for _, c := range result.Comparisons {
			if !usable(c.Baseline) || !usable(c.Variant) {
				continue
			}
			p := pair{ids: []string{c.Baseline, c.Variant}, difference: difference(summary, &c)}
			for _, id := range p.ids {
				p.cost += 1 / LeaderCores(run, id)
			}
			pairs = append(pairs, p)
			largest = max(largest, p.difference)
		}
	}

	// Costs are rough, so only a much cheaper pair displaces one that differs more.
	const maxRelativeCost = 0.75
	if i := slices.IndexFunc(pairs, func(p pair) bool { return p.difference == largest }); i >= 0 {
		chosen := pairs[i]
		for _, p := range pairs {
			if p.difference >= minComparableDifference*largest && p.cost < maxRelativeCost*chosen.cost {
				chosen = p
			}
		}
		return chosen.ids
	}

	for _, v := range run.MeasuredVariants() {
		if usable(v.ID) {
			return []string{v.ID}
		}
	}
	return nil
}

// difference returns the absolute logarithm of a comparison's ratio. If the comparison has none, it
// uses the ratio of the throughputs.
func difference(summary *Summary, c *Comparison) float64 {
	ratio := c.Ratio.Center
	if ratio <= 0 {
		throughput := func(id string) float64 { return summary.Variant(id).Metrics[results.MetricThroughput].Center }
		ratio = throughput(c.Variant) / throughput(c.Baseline)
	}
	if difference := math.Abs(math.Log(ratio)); difference < math.Inf(1) { // false for NaN
		return difference
	}
	return 0
}

// LeaderCores returns the mean of [results.Trial.LeaderCores] over the valid measured trials of a
// variant, or 0 if it is unknown.
func LeaderCores(run *results.Run, variantID string) float64 {
	sum := 0.0
	count := 0
	for _, t := range run.TrialsOf(variantID, results.TrialMeasured) {
		if cores := t.LeaderCores(); t.Outcome == results.OutcomeOK && cores > 0 {
			sum += cores
			count++
		}
	}
	return sum / float64(max(1, count))
}
