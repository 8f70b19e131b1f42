package phrase

import (
	"fmt"

	"raftlab/bench/internal/answer"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// MaxNamed is the number of variants that one sentence names. It only counts the others.
const MaxNamed = 3

// Comparison states the verdict of a comparison as a clause, such as
// "batching=none lowers throughput (-41%, 95% CI [-47%, -34%])".
func Comparison(c *answer.Comparison) string {
	name := OrBaseline(c.Name)
	switch {
	case c.Problem != nil:
		return name + " has no result (" + Problem(c) + ")"
	case c.Warning != nil:
		return c.Warning.String()
	case !c.HasEvidence() && c.Ratio.N > 0:
		return fmt.Sprintf("%s changes %s by %s", name, results.MetricByKey(c.Metric).Quantity, Tentative(c.Ratio))
	case !c.HasEvidence():
		return name + " needs more repetitions for a verdict"
	case c.Significant(), c.Verdict == stats.Worse: // a gate can fail on a smaller loss
		return name + " " + Change(c)
	case c.Ratio.Equivalent():
		return fmt.Sprintf("%s is %s (%s)", name, Equivalence(c.Ratio), CI(c.Ratio))
	}
	return fmt.Sprintf("%s is inconclusive (%s)", name, CI(c.Ratio))
}

// Change states a significant comparison without its subject: "lowers throughput (-41%, 95% CI
// [-47%, -34%])", or "raises downtime (4.6x or worse)".
func Change(c *answer.Comparison) string {
	verb := "raises"
	if c.Ratio.Center < 1 {
		verb = "lowers"
	}
	size := Join(" ", Delta(c.Ratio), Bound(c))
	return fmt.Sprintf("%s %s (%s)", verb, results.MetricByKey(c.Metric).Quantity, Join(", ", size, CI(c.Ratio)))
}

// Tentative formats a ratio that has too few repetitions for an interval: "+67% (one trial)".
func Tentative(ratio stats.Estimate) string {
	if ratio.N == 1 {
		return Delta(ratio) + " (one trial)"
	}
	return fmt.Sprintf("%s (%d trials)", Delta(ratio), ratio.N)
}

// Bound returns what follows the ratio of a comparison if that is only a bound, such as "or worse",
// and otherwise "".
func Bound(c *answer.Comparison) string {
	if !c.IsBound {
		return ""
	}
	return "or " + string(c.Verdict)
}

// Comparisons states the first few comparisons and counts the rest.
func Comparisons(comparisons []answer.Comparison) string {
	var clauses []string
	for i := range comparisons {
		clauses = append(clauses, Comparison(&comparisons[i]))
	}
	return humanize.ShortList(clauses, MaxNamed)
}

// Effect formats the change in a comparison's metric: "-86% throughput (95% CI [-88%,
// -85%])".
func Effect(c *answer.Comparison) string {
	return fmt.Sprintf("%s %s (%s)", Delta(c.Ratio), results.MetricByKey(c.Metric).Quantity, CI(c.Ratio))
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
