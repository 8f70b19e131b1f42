package report

import (
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study/gate"
)

// noAlternative is the evidence for a variant that is the only one that works.
const noAlternative = "no other variant handles this load"

// conclusions returns what a report leads with: the outcome of a regression gate, a headline for
// the whole run, or else the conclusion of each result. Identical conclusions are merged. A large
// share of failed operations precedes everything but the outcome of a gate.
func (r *Report) conclusions() []doc.Conclusion {
	if r.Summary.Gate != "" {
		return []doc.Conclusion{{Text: phrase.Join(" ", gate.FormatGate(gate.Evaluate(r.Run)), formatFailures(r.Run))}}
	}
	if headline := r.headline(); headline != "" {
		return leadWithFailures(r.Run, []doc.Conclusion{{Text: headline}})
	}

	all := r.Summary.Results
	anyComparison := slices.ContainsFunc(all, isComparison)
	var merged []doc.Conclusion
	for _, result := range all {
		if anyComparison && result.Kind == analysis.SingleVariant { // the table has its value
			continue
		}
		isImpreciseReference := result.Kind == analysis.Inconclusive && len(result.Variants) == 1 && result.Warning() == nil
		if isImpreciseReference && slices.ContainsFunc(all, hasComparisons) { // the table has its interval
			continue
		}
		text := r.conclude(&result)
		i := slices.IndexFunc(merged, func(c doc.Conclusion) bool { return c.Text == text })
		if i < 0 {
			i = len(merged)
			merged = append(merged, doc.Conclusion{Text: text})
		}
		c := &merged[i]

		conditions := r.FormatConditions(result.Conditions)
		if len(all) > 1 {
			c.Conditions = append(c.Conditions, conditions)
		}
		if result.Attribution != nil && r.curveOf(&result) == nil { // a curve explains its own slopes
			attribution := r.formatAttribution(result.Attribution)
			if len(c.Conditions) > 1 { // its numbers hold under only one of them
				attribution = conditions + ": " + attribution
			}
			c.Reasons = append(c.Reasons, attribution)
		}
	}
	if len(merged) == 1 && len(merged[0].Conditions) == len(all) {
		merged[0].Conditions = nil
	}
	return leadWithFailures(r.Run, merged)
}

// isComparison reports whether a result says more than the value of a single variant.
func isComparison(result analysis.Result) bool {
	return result.Kind != analysis.SingleVariant && result.Kind != analysis.NoData
}

func hasComparisons(result analysis.Result) bool { return len(result.Comparisons) > 0 }

// conclude states a result: first what to do, then the evidence. It names the variants that stall
// or reject the values, but not other failures, which failures reports separately.
func (r *Report) conclude(result *analysis.Result) string {
	var text string
	switch result.Kind {
	case analysis.NoData:
		text = concludeNoData(result)
	case analysis.Inconclusive:
		text = r.concludeInconclusive(result)
	case analysis.SingleVariant:
		text = r.concludeSingleVariant(result)
	case analysis.UseBest:
		text = r.concludeUseBest(result)
	case analysis.KeepBaseline:
		text = r.concludeKeepBaseline(result)
	case analysis.TradeOff:
		text = r.concludeTradeOff(result)
	case analysis.LoadSweep:
		text = r.concludeLoadSweep(result)
	case analysis.Ranking:
		text = r.concludeRanking(result)
	case analysis.Tuned:
		return r.concludeTuning(result)
	case analysis.MaxRate:
		text = r.concludeSearch(result)
	}
	if curve := r.curveOf(result); curve != nil {
		text = concludeCurve(curve)
	}
	switch differences := result.OperationDifferences(r.Run.Experiment.Margin); {
	case len(differences) == 0:
	case result.Kind == analysis.Inconclusive && result.Warning() == nil: // lead with what is significant
		text = fmt.Sprintf("%s. Inconclusive for %s: %s.", phrase.Comparisons(differences),
			results.MetricByKey(result.Metric).Quantity, formatUncertainty(result, r.NameOf(result.Baseline)))
	default:
		text += " By operation type: " + phrase.Comparisons(differences) + "."
	}
	return phrase.Join(" ", text, r.concludeLimits(result))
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

func (r *Report) concludeInconclusive(result *analysis.Result) string {
	switch {
	case result.Warning() != nil:
		return "Inconclusive: " + phrase.Incomparable(result.Warning()) + "."
	case len(result.Variants) == 1:
		return fmt.Sprintf("Inconclusive: the trials were too short (%s so far). Use a longer --duration.",
			r.primaryValue(result, result.Best))
	case result.Repetitions < result.MinRepetitions:
		return "Inconclusive: " + phrase.TooFewRepetitions(result.Repetitions, result.MinRepetitions) + "."
	}

	text := "Inconclusive: "
	unmeasured := len(result.Unmeasured())
	if unmeasured == 0 {
		text += "the confidence intervals are too wide to rank the variants; "
	}
	text += formatUncertainty(result, r.NameOf(result.Baseline)) + "."

	// A ranking lists its comparisons in a table.
	measured := slices.DeleteFunc(slices.Clone(result.Comparisons), func(c analysis.Comparison) bool {
		return c.Problem != nil
	})
	if !r.Run.Experiment.OneAtATime && len(measured) > 0 {
		text += " So far, " + phrase.Comparisons(measured) + "."
	}
	return text
}

// formatUncertainty says why a result cannot recommend its baseline.
func formatUncertainty(result *analysis.Result, baseline string) string {
	var unmeasured []string
	for _, c := range result.Unmeasured() {
		unmeasured = append(unmeasured, phrase.OrBaseline(c.Name))
	}
	switch {
	case len(unmeasured) > 0:
		return "there are no valid trials of " + humanize.ShortList(unmeasured, phrase.MaxNamed)
	case result.Warning() != nil:
		return phrase.Incomparable(result.Warning())
	}
	gain := humanize.Percent(result.MaxPossibleGain())
	return fmt.Sprintf("a gain of up to %s over %s is not ruled out", gain, baseline)
}

func (r *Report) concludeSingleVariant(result *analysis.Result) string {
	m := results.MetricByKey(result.Metric)
	value := phrase.Estimate(m, r.Variant(result.Best).Metrics[result.Metric])
	name := m.Quantity
	switch {
	case phrase.IsRate(m):
		value += " " + m.Name
	case m.Unit == results.UnitRatio: // the value has no unit, so the name must say what is divided
		name = m.Name
	}
	return fmt.Sprintf("Measured %s: %s.", name, value)
}

func (r *Report) concludeUseBest(result *analysis.Result) string {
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
		case c.Improves(r.Run.Experiment.Margin):
			alsoBetter = append(alsoBetter, phrase.NamedDelta(&c))
		}
	}
	for _, id := range result.Contenders {
		contenders = append(contenders, r.NameOf(id))
	}

	text := fmt.Sprintf("Use %s: %s, %s vs. %s (%s)",
		best, r.primaryValue(result, result.Best), phrase.Delta(lead), r.NameOf(result.Baseline), phrase.CI(lead))
	if len(contenders) > 0 {
		text += ", but not significantly better than " + humanize.ShortList(contenders, phrase.MaxNamed)
	}
	if len(alsoBetter) > 0 {
		text += ". Also better than the baseline: " + humanize.ShortList(alsoBetter, phrase.MaxNamed)
	}
	return text + "."
}

func (r *Report) concludeKeepBaseline(result *analysis.Result) string {
	verb := "Keep"
	if !r.Variant(result.Baseline).Variant.Baseline { // it is only the first variant that works
		verb = "Use"
	}
	evidence := noAlternative
	if working := withoutFailures(result.Comparisons); len(working) > 0 {
		evidence = phrase.Comparisons(working)
	}
	return fmt.Sprintf("%s %s: %s.", verb, r.NameOf(result.Baseline), evidence)
}

// concludeTradeOff gives the value of each variant and leaves the choice to the reader.
func (r *Report) concludeTradeOff(result *analysis.Result) string {
	clauses := []string{r.primaryValue(result, result.Baseline) + " with " + r.NameOf(result.Baseline)}
	for _, c := range withoutFailures(result.Comparisons) {
		clause := phrase.Comparison(&c)
		if c.Ratio.Significant() {
			clause = fmt.Sprintf("%s with %s (%s, %s)",
				r.primaryValue(result, c.Variant), phrase.OrBaseline(c.Name), phrase.Delta(c.Ratio), phrase.CI(c.Ratio))
		}
		clauses = append(clauses, clause)
	}
	return "Trade-off: " + strings.Join(clauses, "; ") + "."
}

func (r *Report) concludeLoadSweep(result *analysis.Result) string {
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

// primaryValue formats a variant's value for the metric of a result, such as "12.3k ops/s".
func (r *Report) primaryValue(result *analysis.Result, id string) string {
	return phrase.Metric(result.Metric, r.Variant(id).Metrics[result.Metric])
}

func withoutFailures(comparisons []analysis.Comparison) []analysis.Comparison {
	return slices.DeleteFunc(slices.Clone(comparisons), func(c analysis.Comparison) bool { return c.Fails() })
}
