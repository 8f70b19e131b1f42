package compare

import (
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// noAlternative is the evidence for a variant that is the only one that works.
const noAlternative = "no other variant handles this load"

// concludeResult states a result of a comparison: first what to do, then the evidence.
func concludeResult(r *report.Report, result *analysis.Result) string {
	switch result.Kind {
	case analysis.Inconclusive:
		return concludeInconclusive(r, result)
	case analysis.NotExercised:
		return "" // qualify says why
	case analysis.SingleVariant:
		return concludeSingleVariant(r, result)
	case analysis.UseBest:
		return concludeUseBest(r, result)
	case analysis.KeepBaseline:
		return concludeKeepBaseline(r, result)
	case analysis.Tie:
		return concludeTie(r, result)
	case analysis.TradeOff:
		return concludeTradeOff(r, result)
	case analysis.LoadSweep:
		return concludeLoadSweep(r, result)
	default:
		return concludeNoData(result)
	}
}

// qualify completes the conclusion of a result, or replaces it with that of its curve. It names the
// variants that stall or reject the values, but not other failures, which a report lists
// separately.
func qualify(r *report.Report, result *analysis.Result, text string) string {
	var caveat string // the conclusion of a curve has its own
	if curve := r.CurveOf(result); curve != nil {
		text = report.ConcludeCurve(curve)
	} else {
		caveat = r.Caveat(result)
		text = phrase.Join(" ", text, report.DescribeEdges(result.Edges...), r.ExplainUnexercised(result))
	}
	switch differences := result.OperationDifferences(); {
	case len(differences) == 0:
	case result.Kind == analysis.Inconclusive && result.Warning() == nil: // lead with what is significant
		text = fmt.Sprintf("%s. Inconclusive for %s: %s.", phrase.Comparisons(differences),
			results.MetricByKey(result.Metric).Quantity, phrase.Uncertainty(result, r.NameOf(result.Baseline)))
		caveat = r.Caveat(result)
	default:
		text += " By operation type: " + phrase.Comparisons(differences) + "."
	}
	if result.Kind == analysis.Inconclusive { // lead with what is certain
		return phrase.Join(" ", concludeLimits(r, result), text, caveat)
	}
	return phrase.Join(" ", text, concludeLimits(r, result), caveat)
}

func concludeNoData(result *analysis.Result) string {
	quantity := results.MetricByKey(result.Metric).Quantity
	switch {
	case result.Measured == 0:
		return "Nothing was measured: there are no valid trials."
	case results.IsLatency(result.Metric):
		return fmt.Sprintf("No variant has a value for %s: too many operations failed.", quantity)
	}
	return fmt.Sprintf("No variant has a value for %s.", quantity)
}

// concludeInconclusive says why a result is inconclusive. If the reason is that its intervals are
// too wide, it also states its comparisons.
func concludeInconclusive(r *report.Report, result *analysis.Result) string {
	switch {
	case result.Warning() != nil:
		return "Inconclusive: " + result.Warning().String() + "."
	case isTooShort(result):
		return fmt.Sprintf("Inconclusive: the trials were too short (%s so far). Use a longer --duration.",
			r.PrimaryValue(result, result.Best))
	case result.Repetitions < result.MinRepetitions:
		return "Inconclusive: " + phrase.TooFewRepetitions(result.Repetitions, result.MinRepetitions) + "."
	}

	text := "Inconclusive: "
	unmeasured := len(result.Unmeasured())
	if unmeasured == 0 {
		text += "the confidence intervals are too wide to rank the variants; "
	}
	text += phrase.Uncertainty(result, r.NameOf(result.Baseline)) + "."

	measured := slices.DeleteFunc(slices.Clone(result.Comparisons), func(c analysis.Comparison) bool {
		return c.Problem != nil
	})
	if len(measured) > 0 {
		text += " So far, " + phrase.Comparisons(measured) + "."
	}
	return text
}

func concludeSingleVariant(r *report.Report, result *analysis.Result) string {
	m := results.MetricByKey(result.Metric)
	value := phrase.Estimate(m, r.Variant(result.Best).Metrics[result.Metric])
	if phrase.IsRate(m) {
		value += " " + m.Name
	}
	if r.Variant(result.Best).Variant.IsSimulated() {
		return fmt.Sprintf("Simulated %s: %s.", m.Quantity, value)
	}
	return fmt.Sprintf("Measured %s: %s.", m.Quantity, value)
}

func concludeUseBest(r *report.Report, result *analysis.Result) string {
	best := r.NameOf(result.Best)
	if result.Best == result.Baseline {
		return fmt.Sprintf("Use %s: %s.", best, noAlternative)
	}

	var lead stats.Estimate
	var alsoBetter, contenders []string
	for _, c := range result.Comparisons {
		switch {
		case c.Variant == result.Best:
			lead = c.Ratio
		case c.Improves():
			alsoBetter = append(alsoBetter, phrase.NamedDelta(&c))
		}
	}
	for _, id := range result.Contenders {
		contenders = append(contenders, r.NameOf(id))
	}

	text := fmt.Sprintf("Use %s: %s, %s vs. %s (%s)",
		best, r.PrimaryValue(result, result.Best), phrase.Delta(lead), r.NameOf(result.Baseline), phrase.CI(lead))
	if len(contenders) > 0 {
		text += ", but not significantly better than " + humanize.ShortList(contenders, phrase.MaxNamed)
	}
	if len(alsoBetter) > 0 {
		text += ". Also better than the baseline: " + humanize.ShortList(alsoBetter, phrase.MaxNamed)
	}
	return text + "."
}

func concludeKeepBaseline(r *report.Report, result *analysis.Result) string {
	reference := &r.Variant(result.Baseline).Variant
	working := result.WithoutFailures()
	isUnbeaten := func(c analysis.Comparison) bool { return c.Verdict != stats.Worse }
	verb := "Use" // the first variant that works, if it beats the baseline or all others
	switch {
	case reference.Baseline:
		verb = "Keep"
	case reference.BaselineID == "" && slices.ContainsFunc(working, isUnbeaten):
		verb = "No variant is clearly better than"
	}
	evidence := noAlternative
	if len(working) > 0 {
		evidence = phrase.Comparisons(working)
	}
	return fmt.Sprintf("%s %s: %s.", verb, r.NameOf(result.Baseline), evidence)
}

// concludeTie names the variants that tie, and then the differences that are too large for a tie.
func concludeTie(r *report.Report, result *analysis.Result) string {
	var names []string
	for _, id := range result.Variants {
		if slices.Contains(result.Tied, id) {
			names = append(names, r.NameOf(id))
		}
	}
	text := report.ConcludeTie(
		humanize.ShortList(names, phrase.MaxNamed), result.Metric, r.Variant(result.Best).Metrics[result.Metric])

	isEquivalent := func(c analysis.Comparison) bool { return c.Ratio.Equivalent() }
	if others := slices.DeleteFunc(result.WithoutFailures(), isEquivalent); len(others) > 0 {
		text += fmt.Sprintf(" Compared with %s, %s.", r.NameOf(result.Baseline), phrase.Comparisons(others))
	}
	return text
}

// concludeTradeOff gives the value of each variant and leaves the choice to the reader.
func concludeTradeOff(r *report.Report, result *analysis.Result) string {
	clauses := []string{r.PrimaryValue(result, result.Baseline) + " with " + r.NameOf(result.Baseline)}
	for _, c := range result.WithoutFailures() {
		clause := phrase.Comparison(&c)
		if c.Ratio.Significant() {
			clause = fmt.Sprintf("%s with %s (%s, %s)",
				r.PrimaryValue(result, c.Variant), phrase.OrBaseline(c.Name), phrase.Delta(c.Ratio), phrase.CI(c.Ratio))
		}
		clauses = append(clauses, clause)
	}
	return "Trade-off: " + strings.Join(clauses, "; ") + "."
}

func concludeLoadSweep(r *report.Report, result *analysis.Result) string {
	axis := analysis.LoadAxis(r.Run)
	load := phrase.Setting(axis, r.Variant(result.Best).Variant.Params[axis])
	switch m := results.MetricByKey(result.Metric); {
	case !phrase.IsRate(m):
		return fmt.Sprintf("No load has a significantly lower %s than %s.", m.Quantity, load)
	case result.Best == result.Variants[len(result.Variants)-1]:
		return fmt.Sprintf("Throughput is still rising at %s, the highest load measured.", load)
	}
	return fmt.Sprintf("Throughput saturates at %s.", load)
}
