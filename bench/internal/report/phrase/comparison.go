package phrase

import (
	"fmt"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
)

// MaxNamed is the number of variants that one sentence names. It only counts the others.
const MaxNamed = 3

// Comparison states the verdict of a comparison as a clause, such as
// "batching=none lowers throughput by 41% (95% CI [-47%, -34%])".
func Comparison(c *answer.Comparison) string {
	name := OrBaseline(c.Name)
	switch {
	case c.Problem != nil:
		return name + " has no result (" + Problem(c) + ")"
	case c.Warning != nil:
		return c.Warning.String()
	case !c.HasEvidence() && c.Ratio.DirectionOnly:
		return fmt.Sprintf("%s is %s with %s", results.MetricByKey(c.Metric).Quantity, Tentative(c.Ratio), name)
	case !c.HasEvidence() && c.Ratio.N > 0:
		return fmt.Sprintf("%s changes %s by %s", name, results.MetricByKey(c.Metric).Quantity, Tentative(c.Ratio))
	case !c.HasEvidence():
		return name + " needs more repetitions for a verdict"
	case c.Significant(), c.Verdict == stats.Worse: // a gate can fail on a smaller loss
		return Aside(name+" "+Change(c), CI(c.Ratio))
	case c.Ratio.Equivalent():
		return Aside(name+" is "+Equivalence(c.Ratio), CI(c.Ratio))
	}
	return Aside(name+" is inconclusive", CI(c.Ratio))
}

// Change states a significant comparison without its subject: "lowers throughput by 41%", or "raises downtime
// at least 4.6x".
func Change(c *answer.Comparison) string {
	quantity := results.MetricByKey(c.Metric).Quantity
	switch ratio := c.Ratio.Center; {
	case c.Ratio.DirectionOnly:
		return "has a " + c.Ratio.Direction() + " " + quantity
	case humanize.IsFactor(ratio):
		return "raises " + quantity + " " + Magnitude(c)
	case ratio < 1:
		return "lowers " + quantity + " by " + Magnitude(c)
	}
	return "raises " + quantity + " by " + Magnitude(c)
}

// Magnitude formats the size of a comparison's change without its sign: "41%", "2.3x" or "at least 2.3x".
// It returns "" if only the direction is known.
func Magnitude(c *answer.Comparison) string {
	size := strings.TrimLeft(Delta(c.Ratio), "+-")
	switch {
	case c.Ratio.DirectionOnly:
		return ""
	case c.IsBound:
		return "at least " + size
	}
	return size
}

// Relation says how the variant of a comparison relates to its baseline, so that it can follow "throughput is":
// "41% lower", or "2.3x as high". conjunction is the word that would introduce the baseline.
func Relation(c *answer.Comparison) (relation, conjunction string) {
	switch ratio := c.Ratio.Center; {
	case Delta(c.Ratio) == humanize.Delta(1), Delta(c.Ratio) == stats.Same:
		return stats.Same, "as"
	case c.Ratio.DirectionOnly:
		return c.Ratio.Direction(), "than"
	case humanize.IsFactor(ratio):
		return Magnitude(c) + " as high", "as"
	case ratio < 1:
		return Magnitude(c) + " lower", "than"
	}
	return Magnitude(c) + " higher", "than"
}

// Tentative formats a ratio that has too few repetitions for an interval: "+67% (one trial)".
func Tentative(ratio stats.Estimate) string { return Aside(Delta(ratio), Trials(ratio)) }

// Trials counts the trials behind each side of a ratio: "one trial", or "3 trials".
func Trials(ratio stats.Estimate) string {
	if ratio.N == 1 {
		return "one trial"
	}
	return humanize.Plural(ratio.N, "trial")
}

// Bound returns what follows the ratio of a comparison if that is only a bound, such as "or worse",
// and otherwise "".
func Bound(c *answer.Comparison) string {
	if !c.IsBound || c.Ratio.DirectionOnly {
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

// ChangeCells formats a comparison for every table. A change is given by its size if it is significant or has no
// interval, and otherwise by its verdict. Both cells are empty if c is nil or the variant has failed.
func ChangeCells(c *answer.Comparison) (change, interval string) {
	switch {
	case c == nil || c.Verdict == "":
		return "", ""
	case c.IsBound:
		return Delta(c.Ratio), Bound(c)
	case c.Ratio.N == 0:
		return string(c.Verdict), ""
	case !c.Ratio.HasInterval():
		return Tentative(c.Ratio), ""
	case c.Significant(), c.Verdict == stats.Worse: // a gate can fail on a smaller loss
		return Delta(c.Ratio), DeltaBounds(c.Ratio)
	case c.Ratio.Equivalent() && !c.Ratio.DirectionOnly:
		return string(stats.Equivalent), "within " + MaxDeviation(c.Ratio)
	}
	return string(c.Verdict), DeltaBounds(c.Ratio)
}

// ChangeOrVerdict is the change of [ChangeCells] for a place in parentheses. It is empty unless c has a ratio.
func ChangeOrVerdict(c *answer.Comparison) string {
	switch change, _ := ChangeCells(c); {
	case c == nil || c.Ratio.N == 0:
		return ""
	case !c.HasEvidence():
		return Delta(c.Ratio) + ", " + Trials(c.Ratio)
	default:
		return Join(" ", change, Bound(c))
	}
}
