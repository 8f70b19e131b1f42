package diff

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/internal/xslices"
)

// Judge compares a variant of the second run with one of the first, as one of a number of comparisons.
type Judge func(runs [2]*results.Run, ids [2]string, comparisons int) answer.Comparison

// mayDrift reports whether a change in the machine's speed may have set the variants apart.
func (p pair) mayDrift() bool { return slices.ContainsFunc(p.variants[:], variant.dependsOnMachine) }

// lacksRepetitions reports whether a variant has too few trials for a confidence interval.
func (p pair) lacksRepetitions() bool {
	return min(p.variants[0].Trials, p.variants[1].Trials) < stats.MinRepetitions
}

// isHosted reports whether both variants measure code that is a part of the programs that ran them.
func (p pair) isHosted() bool { return p.variants[0].Variant.Hosted && p.variants[1].Variant.Hosted }

// verdicts has a conclusion for each pair that can have one. Their intervals hold simultaneously.
func verdicts(pairs []pair, judge Judge) doc.Conclusions {
	pairs = xslices.Filter(pairs, func(p pair) bool { return p.worked() && !p.mayDrift() && !p.lacksRepetitions() })
	var conclusions doc.Conclusions
	for _, p := range pairs {
		a, b := p.variants[0], p.variants[1]
		c := judge([2]*results.Run{a.report.Run, b.report.Run}, [2]string{a.Variant.ID, b.Variant.ID}, len(pairs))
		conclusion := doc.Conclusion{Text: describeVerdict(&c)}
		if p.name != "" {
			conclusion.Conditions = []string{p.name}
		}
		conclusions = append(conclusions, conclusion)
	}
	return conclusions
}

// describeVerdict words the comparison of B with A, and any loss that its metric does not show.
func describeVerdict(c *answer.Comparison) string {
	quantity := results.MetricByKey(c.Metric).Quantity
	var text string
	switch {
	case c.Problem != nil:
		return "No verdict: " + phrase.Problem(c) + "."
	case c.Warning != nil:
		return "No verdict: " + c.Warning.String() + "."
	case c.Significant():
		text = labels[1] + " " + phrase.Change(c)
	default:
		text = fmt.Sprintf("The comparison of %s is inconclusive", quantity)
		if c.Verdict == stats.Equivalent {
			text = fmt.Sprintf("The %s of %s is %s", quantity, labels[1], phrase.Equivalence(c.Ratio))
		}
	}
	text = phrase.Aside(text, phrase.CI(c.Ratio))
	if loss := c.ClearLoss(); loss != nil && loss != c {
		text += ", but " + labels[1] + " " + phrase.Change(loss)
	}
	return text + "."
}

// missingVerdicts says why some pairs have no verdict, and how to get one. It returns "" if there is no such advice.
func missingVerdicts(pairs []pair) string {
	const drift = "A machine's speed changes between runs. For a verdict, "
	switch drifting := xslices.Filter(pairs, pair.mayDrift); {
	case slices.ContainsFunc(drifting, pair.isHosted): // one run cannot have two builds of the program
		return fmt.Sprintf(drift+"run both with --topology simulated --cores 0 --repetitions %d.", stats.MinRepetitions)
	case len(drifting) > 0:
		return drift + "compare within one run, with --vary."
	case slices.ContainsFunc(pairs, func(p pair) bool { return p.worked() && p.lacksRepetitions() }):
		return fmt.Sprintf("For a verdict, run both with --repetitions %d.", stats.MinRepetitions)
	}
	return ""
}
