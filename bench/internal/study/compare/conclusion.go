package compare

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/judge"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// Conclude states a result of a comparison: first what to do, then the evidence.
func Conclude(r *report.Report, result *judge.Result) string {
	switch result.Kind {
	case judge.KeepBaseline, judge.UseGood, judge.AvoidLosers:
		return concludeAdvice(r, result)
	case judge.Inconclusive:
		return concludeInconclusive(r, result)
	case judge.NotExercised:
		return "" // Qualify says why
	case judge.SingleVariant:
		return concludeSingleVariant(r, result)
	case judge.Described:
		return cmp.Or(r.StateComparison(result, result.Pair), phrase.Capitalize(listValues(r, result))+".")
	case judge.TradeOff:
		return concludeTradeOff(r, result)
	case judge.LoadSweep:
		return concludeLoadSweep(r, result)
	default:
		return concludeNoData(result)
	}
}

// Qualify completes the conclusion of a result. It names the variants that stall or reject the
// values, but not other failures, which a report lists separately.
func Qualify(r *report.Report, result *judge.Result, text string) string {
	text = phrase.Join(" ", text, r.StateDeclared(result), r.StateHiddenDifference(result), r.ExplainUnexercised(result))
	if result.Kind == judge.Inconclusive { // lead with what is certain
		return phrase.Join(" ", concludeLimits(r, result), text)
	}
	return phrase.Join(" ", text, concludeLimits(r, result))
}

// concludeAdvice states a result that has variants to use or to avoid.
func concludeAdvice(r *report.Report, result *judge.Result) string {
	evidence := r.StateEvidence(result)
	if evidence == "" {
		return r.Recommend(result) + ": no other variant handles this load."
	}
	return phrase.Join(" ", r.Recommend(result)+".", r.DescribeUndecided(result), evidence)
}

func concludeNoData(result *judge.Result) string {
	quantity := results.MetricByKey(result.Metric).Quantity
	switch {
	case result.Measured == 0:
		return "Nothing was measured: there are no valid trials."
	case results.IsLatency(result.Metric):
		return fmt.Sprintf("No variant has a value for %s: too many operations failed.", quantity)
	}
	return fmt.Sprintf("No variant has a value for %s.", quantity)
}

// concludeInconclusive says why a result is inconclusive, and states its deciding pair.
func concludeInconclusive(r *report.Report, result *judge.Result) string {
	switch pair := result.Pair; {
	case isTooShort(result):
		return fmt.Sprintf("Inconclusive: the trials were too short (%s so far). Use a longer --duration.",
			r.PrimaryValue(result, result.Best))
	case pair != nil && pair.Ratio.N > 0 && !pair.HasEvidence(): // the figure is all that the user has asked for
		return r.StateEvidence(result) + " No advice: " + r.WhyUndecided(result) + "."
	}
	return phrase.Join(" ", "Inconclusive: "+r.WhyUndecided(result)+".", r.StateEvidence(result))
}

func concludeSingleVariant(r *report.Report, result *judge.Result) string {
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

// concludeTradeOff states what each side gains, and leaves the choice to the reader.
func concludeTradeOff(r *report.Report, result *judge.Result) string {
	var losers string
	if advice := r.Recommend(result); advice != "" {
		losers = advice + "."
	}
	switch {
	case result.MainTradeOff() != nil:
		return phrase.Join(" ", r.StateTradeOff(result), losers, r.StateLosses(result))
	case result.Loads > 0:
		return phrase.Join(" ", "Trade-off: no variant is best under every load and in every respect.", losers,
			r.StateEvidence(result))
	case losers == "": // the list includes the deciding pair
		return "Trade-off: " + listValues(r, result) + "."
	}
	return phrase.Join(" ", "Trade-off: "+listValues(r, result)+".", losers, r.StateEvidence(result))
}

// listValues gives the value of each variant that has not been ruled out, and its change.
func listValues(r *report.Report, result *judge.Result) string {
	clauses := []string{r.PrimaryValue(result, result.Baseline) + " with " + r.Variant(result.Baseline).NameInSentence()}
	choices := slices.DeleteFunc(result.WithoutFailures(), func(c analysis.Comparison) bool {
		return result.Avoids(c.Variant)
	})
	for _, c := range choices {
		value := r.PrimaryValue(result, c.Variant)
		switch {
		case c.Ratio.N == 0:
			clauses = append(clauses, phrase.Comparison(&c))
			continue
		case !c.Ratio.HasInterval():
			clauses = append(clauses, fmt.Sprintf("%s with %s, %s", value, phrase.OrBaseline(c.Name), phrase.Tentative(c.Ratio)))
			continue
		}
		change := phrase.Verdict(c.Ratio)
		if c.Significant() {
			change = phrase.Delta(c.Ratio)
		}
		if len(choices) == 1 { // several intervals are easier to read in the table
			change += ", " + phrase.CI(c.Ratio)
		}
		clauses = append(clauses, fmt.Sprintf("%s with %s (%s)", value, phrase.OrBaseline(c.Name), change))
	}
	return strings.Join(clauses, "; ")
}

func concludeLoadSweep(r *report.Report, result *judge.Result) string {
	load := r.Run.Variant(result.Best).Field(r.Run.Design.SweepAxis()).Flag()
	switch m := results.MetricByKey(result.Metric); {
	case !phrase.IsRate(m):
		return fmt.Sprintf("No load has a significantly lower %s than %s.", m.Quantity, load)
	case result.Best == result.Variants()[len(result.Variants())-1]:
		return fmt.Sprintf("Throughput is still rising at %s, the highest load measured.", load)
	}
	return fmt.Sprintf("Throughput saturates at %s.", load)
}
