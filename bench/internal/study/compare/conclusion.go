package compare

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// Conclude states a result of a comparison: first what to do, then the evidence.
func Conclude(r *report.Report, result *analysis.Result) string {
	switch result.Kind {
	case analysis.KeepBaseline, analysis.UseGood, analysis.AvoidLosers:
		return concludeAdvice(r, result)
	case analysis.Inconclusive:
		return concludeInconclusive(r, result)
	case analysis.NotExercised:
		return "" // qualify says why
	case analysis.SingleVariant:
		return concludeSingleVariant(r, result)
	case analysis.TradeOff:
		return concludeTradeOff(r, result)
	case analysis.LoadSweep:
		return concludeLoadSweep(r, result)
	default:
		return concludeNoData(result)
	}
}

// qualify completes the conclusion of a result. It names the variants that stall or reject the
// values, but not other failures, which a report lists separately.
func qualify(r *report.Report, result *analysis.Result, text string) string {
	text = phrase.Join(" ", text, r.StateHiddenDifference(result), r.ExplainUnexercised(result))
	if result.Kind == analysis.Inconclusive { // lead with what is certain
		return phrase.Join(" ", concludeLimits(r, result), text)
	}
	return phrase.Join(" ", text, concludeLimits(r, result))
}

// concludeAdvice states a result that has variants to use or to avoid.
func concludeAdvice(r *report.Report, result *analysis.Result) string {
	evidence := r.StateEvidence(result)
	if evidence == "" {
		return r.Recommend(result) + ": no other variant handles this load."
	}
	return phrase.Join(" ", r.Recommend(result)+".", r.DescribeUndecided(result), evidence)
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

// concludeInconclusive says why a result is inconclusive, and states the comparison that allows the
// largest difference.
func concludeInconclusive(r *report.Report, result *analysis.Result) string {
	if isTooShort(result) {
		return fmt.Sprintf("Inconclusive: the trials were too short (%s so far). Use a longer --duration.",
			r.PrimaryValue(result, result.Best))
	}
	text := "Inconclusive: " + r.WhyUndecided(result) + "."
	measured := slices.DeleteFunc(slices.Clone(result.Comparisons), func(c analysis.Comparison) bool {
		return !c.Ratio.HasInterval()
	})
	if len(measured) > 0 && result.Warning() == nil {
		widest := slices.MaxFunc(measured, func(a, b analysis.Comparison) int {
			return cmp.Compare(a.Ratio.MaxFactor(), b.Ratio.MaxFactor())
		})
		text += fmt.Sprintf(" Compared with %s, %s.", r.NameOf(result.Baseline), phrase.Comparison(&widest))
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

// concludeTradeOff states what each side gains, and leaves the choice to the reader.
func concludeTradeOff(r *report.Report, result *analysis.Result) string {
	text := cmp.Or(r.StateTradeOff(result), stateCostOfGuarantees(r, result))
	if losers := r.Recommend(result); losers != "" {
		text = phrase.Join(" ", text, losers+".", r.StateSecondaryLoss(result))
	}
	return text
}

// stateCostOfGuarantees gives the value of each variant that remains a choice.
func stateCostOfGuarantees(r *report.Report, result *analysis.Result) string {
	clauses := []string{r.PrimaryValue(result, result.Baseline) + " with " + r.NameOf(result.Baseline)}
	choices := slices.DeleteFunc(result.WithoutFailures(), func(c analysis.Comparison) bool {
		return result.Advice.Avoids(c.Variant)
	})
	for _, c := range choices {
		if !c.Ratio.HasInterval() {
			clauses = append(clauses, phrase.Comparison(&c))
			continue
		}
		change := phrase.Verdict(c.Ratio)
		if c.Significant() {
			change = phrase.Delta(c.Ratio)
		}
		if len(choices) == 1 { // several intervals are easier to read in the table
			change += ", " + phrase.CI(c.Ratio)
		}
		value := r.PrimaryValue(result, c.Variant)
		clauses = append(clauses, fmt.Sprintf("%s with %s (%s)", value, phrase.OrBaseline(c.Name), change))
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
