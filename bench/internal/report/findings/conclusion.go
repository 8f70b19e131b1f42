package findings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/advice"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// Conclude states a result of a comparison: first what to do, then the evidence.
func Conclude(r *report.Report, result *answer.Result) string {
	switch result.Kind {
	case answer.KeepBaseline, answer.UseGood, answer.AvoidLosers:
		return concludeAdvice(r, result)
	case answer.Inconclusive:
		return concludeInconclusive(r, result)
	case answer.NotExercised:
		return "" // Qualify says why
	case answer.SingleVariant:
		return concludeSingleVariant(r, result)
	case answer.Described:
		return cmp.Or(advice.StateComparison(r, result, result.Pair), phrase.Capitalize(listValues(r, result))+".")
	case answer.TradeOff:
		return concludeTradeOff(r, result)
	case answer.LoadSweep:
		return concludeLoadSweep(r, result)
	default:
		return concludeNoData(result)
	}
}

// qualify completes the conclusion of a result. It names the variants that stall or reject the
// values, but not other failures, which a report lists separately.
func qualify(r *report.Report, result *answer.Result, text string) string {
	text = phrase.Join(" ", text,
		advice.StateDeclared(r, result), advice.StateHiddenDifference(result), advice.ExplainUnexercised(r, result))
	if result.Kind == answer.Inconclusive { // lead with what is certain
		return phrase.Join(" ", concludeLimits(r, result), text)
	}
	return phrase.Join(" ", text, concludeLimits(r, result))
}

// concludeAdvice states a result that has variants to use or to avoid.
func concludeAdvice(r *report.Report, result *answer.Result) string {
	evidence := advice.StateEvidence(r, result)
	if evidence == "" {
		return advice.Recommend(r, result) + ": no other variant handles this load."
	}
	return phrase.Join(" ", advice.Recommend(r, result)+".", advice.DescribeUndecided(r, result), evidence)
}

func concludeNoData(result *answer.Result) string {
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
func concludeInconclusive(r *report.Report, result *answer.Result) string {
	switch pair := result.Pair; {
	case isTooShort(result):
		return fmt.Sprintf("Inconclusive: the trials were too short (%s so far). Use a longer --duration.",
			r.PrimaryValue(result, result.Best))
	case pair != nil && pair.Ratio.N > 0 && !pair.HasEvidence(): // the figure is all that the user has asked for
		return advice.StateEvidence(r, result) + " No advice: " + advice.WhyUndecided(r, result) + "."
	}
	return phrase.Join(" ", "Inconclusive: "+advice.WhyUndecided(r, result)+".", advice.StateEvidence(r, result))
}

func concludeSingleVariant(r *report.Report, result *answer.Result) string {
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
func concludeTradeOff(r *report.Report, result *answer.Result) string {
	var losers string
	if advice := advice.Recommend(r, result); advice != "" {
		losers = advice + "."
	}
	switch {
	case result.MainTradeOff() != nil:
		return phrase.Join(" ", advice.StateTradeOff(r, result), losers, advice.StateLosses(r, result))
	case result.Loads > 0:
		return phrase.Join(" ", "Trade-off: no variant is best under every load and in every respect.", losers,
			advice.StateEvidence(r, result))
	case losers == "": // the list includes the deciding pair
		return "Trade-off: " + listValues(r, result) + "."
	}
	return phrase.Join(" ", "Trade-off: "+listValues(r, result)+".", losers, advice.StateEvidence(r, result))
}

// listValues gives the value of each variant that has not been ruled out, and its change.
func listValues(r *report.Report, result *answer.Result) string {
	clauses := []string{r.PrimaryValue(result, result.Baseline) + " with " + r.Variant(result.Baseline).NameInSentence()}
	choices := slices.DeleteFunc(result.WithoutFailures(), func(c answer.Comparison) bool {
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

func concludeLoadSweep(r *report.Report, result *answer.Result) string {
	load := r.Run.Variant(result.Best).Field(r.Run.Design.SweepAxis()).Flag()
	switch m := results.MetricByKey(result.Metric); {
	case !phrase.IsRate(m):
		return fmt.Sprintf("No load has a significantly lower %s than %s.", m.Quantity, load)
	case result.Best == result.Variants()[len(result.Variants())-1]:
		return fmt.Sprintf("Throughput is still rising at %s, the highest load measured.", load)
	}
	return fmt.Sprintf("Throughput saturates at %s.", load)
}
