package phrase

import (
	"fmt"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// MaxNamed is the number of variants that one sentence names. It only counts the others.
const MaxNamed = 3

// Comparison states the verdict of a comparison as a clause, such as
// "batching=none lowers throughput (-41%, 95% CI [-47%, -34%])".
func Comparison(c *analysis.Comparison) string {
	name := OrBaseline(c.Name)
	switch {
	case c.Problem != nil:
		return name + " has no result (" + Problem(c) + ")"
	case c.Warning != nil:
		return c.Warning.String()
	case !c.Ratio.HasInterval():
		return name + " needs more repetitions for a verdict"
	case c.Ratio.Significant(), c.Verdict == stats.Worse: // a gate can fail on a smaller loss
		verb := "raises"
		if c.Ratio.Center < 1 {
			verb = "lowers"
		}
		quantity := results.MetricByKey(c.Metric).Quantity
		return fmt.Sprintf("%s %s %s (%s, %s)", name, verb, quantity, Delta(c.Ratio), CI(c.Ratio))
	case c.Ratio.Equivalent():
		return fmt.Sprintf("%s is %s (%s)", name, Equivalence(c.Ratio), CI(c.Ratio))
	}
	return fmt.Sprintf("%s is inconclusive (%s)", name, CI(c.Ratio))
}

// Comparisons states the first few comparisons and counts the rest.
func Comparisons(comparisons []analysis.Comparison) string {
	var clauses []string
	for i := range comparisons {
		clauses = append(clauses, Comparison(&comparisons[i]))
	}
	return humanize.ShortList(clauses, MaxNamed)
}

// NamedDelta formats a variant with its change: "batching=none (-41%)".
func NamedDelta(c *analysis.Comparison) string {
	return fmt.Sprintf("%s (%s)", OrBaseline(c.Name), Delta(c.Ratio))
}

// Effect formats the change in a comparison's metric: "-86% throughput (95% CI [-88%,
// -85%])".
func Effect(c *analysis.Comparison) string {
	return fmt.Sprintf("%s %s (%s)", Delta(c.Ratio), results.MetricByKey(c.Metric).Quantity, CI(c.Ratio))
}

// Uncertainty says why a result cannot recommend its baseline.
func Uncertainty(result *analysis.Result, baseline string) string {
	var unmeasured []string
	for _, c := range result.Unmeasured() {
		unmeasured = append(unmeasured, OrBaseline(c.Name))
	}
	switch {
	case len(unmeasured) > 0:
		return "there are no valid trials of " + humanize.ShortList(unmeasured, MaxNamed)
	case result.Warning() != nil:
		return result.Warning().String()
	case result.MaxPossibleGain() == 0: // the undecided comparisons have no interval
		return "a gain over " + baseline + " is not ruled out"
	}
	gain := humanize.Percent(result.MaxPossibleGain())
	return fmt.Sprintf("a gain of up to %s over %s is not ruled out", gain, baseline)
}

// Verdict returns one of the three verdicts on a ratio.
func Verdict(ratio stats.Estimate) string {
	switch {
	case ratio.Significant():
		return "significant"
	case ratio.Equivalent():
		return Equivalence(ratio)
	}
	return "inconclusive"
}
