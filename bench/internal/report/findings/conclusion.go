package findings

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/advice"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/xslices"
)

// wording returns the sentences about a result, the most important first. Some may be empty.
type wording func(r *report.Report, result *answer.Result) []string

func (w wording) conclusion(r *report.Report, result *answer.Result) doc.Conclusion {
	sentences := xslices.Without(w(r, result), "")
	if len(sentences) == 0 {
		return doc.Conclusion{}
	}
	return doc.Conclusion{Text: sentences[0], Remarks: sentences[1:]}
}

// conclude is the wording of any result, unless its study has a question of its own.
func conclude(r *report.Report, result *answer.Result) []string {
	statement := state(r, result)
	if when := r.ExceptionOf(result); when != "" {
		undecided := "There is no advice if " + when + "."
		if result.Kind == answer.TradeOff {
			undecided += " " + statement
		}
		statement = cmp.Or(advice.StateException(r, result), undecided)
	}
	return withRemarks(r, result, statement)
}

// withRemarks adds to a statement what the table of its result cannot say. The remarks name the variants that stall or
// reject the values, but not other failures, which a report lists separately.
func withRemarks(r *report.Report, result *answer.Result, statement string) []string {
	sentences := append([]string{statement, advice.StateCPUSaving(r, result)}, describeLimits(r, result)...)
	if result.Kind == answer.Inconclusive { // lead with what is certain
		sentences = append(sentences[1:], sentences[0])
	}
	return slices.Concat(
		sentences,
		advice.Reasons(r, result),
		advice.StateFurtherPairs(r, result),
		[]string{advice.StateHiddenDifference(r, result)},
		advice.ExplainUnexercised(r, result),
		[]string{advice.ExplainSnapshots(r, *result)},
	)
}

// state gives the choice of a result and its figure. It returns "" if the remarks say all there is to say.
func state(r *report.Report, result *answer.Result) string {
	switch result.Kind {
	case answer.KeepBaseline, answer.UseGood, answer.AvoidLosers:
		if advice.Choice(r, result) == "" {
			return advice.AdviseAgainst(r, result)
		}
		return advice.Recommend(r, result)
	case answer.Gated:
		return phrase.Comparisons(result.Comparisons()) + "."
	case answer.TradeOff:
		return advice.StateTradeOff(r, result)
	case answer.Inconclusive:
		return concludeInconclusive(r, result)
	case answer.NotExercised:
		return ""
	case answer.SingleVariant:
		return concludeSingleVariant(r, result)
	case answer.Described:
		return advice.Describe(r, result)
	case answer.LoadSweep:
		return concludeLoadSweep(r, result)
	default:
		return concludeNoData(r, result)
	}
}

func concludeNoData(r *report.Report, result *answer.Result) string {
	quantity := results.MetricByKey(result.Metric).Quantity
	asked := r.Run.Experiment.Metric
	switch {
	case result.Measured == 0:
		return "Nothing was measured: there are no valid trials."
	case slices.ContainsFunc(result.Variants(), func(id string) bool { return r.Variant(id).MissesRate() }):
		return "No variant handles this load."
	case slices.ContainsFunc(result.Variants(), func(id string) bool { return r.Variant(id).NotBehind }):
		return "The node was not behind, so there is no catch-up to compare."
	case asked != result.Metric && results.IsLatency(asked): // the checks say why another metric stands in for it
		quantity = results.MetricByKey(asked).Quantity
	case results.IsLatency(result.Metric):
		return fmt.Sprintf("No variant has a value for %s: too many operations failed.", quantity)
	}
	return fmt.Sprintf("No variant has a value for %s.", quantity)
}

// concludeInconclusive says why a result is inconclusive, and what has been measured.
func concludeInconclusive(r *report.Report, result *answer.Result) string {
	switch pair := result.Pair; {
	case isTooShort(result):
		return fmt.Sprintf("Inconclusive: the trials were too short (%s so far). Use a longer --duration.",
			r.PrimaryValue(result, result.Best))
	case r.Run.Design.SweepAxis() != "" && phrase.IsRate(results.MetricByKey(result.Metric)) &&
		pair != nil && pair.Ratio.HasInterval() && pair.Verdict == stats.Inconclusive:
		return fmt.Sprintf("Throughput reaches %s at %s. Whether it is higher at %s is inconclusive.",
			r.PrimaryValue(result, result.Best), loadOf(r, result.Best).Flag(), loadOf(r, pair.Variant).FlagValue())
	}
	return advice.StateInconclusive(r, result)
}

func concludeSingleVariant(r *report.Report, result *answer.Result) string {
	m := results.MetricByKey(result.Metric)
	value := phrase.WithUnit(m, r.Variant(result.Best).Metrics[result.Metric])
	if r.Variant(result.Best).Variant.IsSimulated() {
		return fmt.Sprintf("Simulated %s: %s.", m.Quantity, value)
	}
	return fmt.Sprintf("Measured %s: %s.", m.Quantity, value)
}

func concludeLoadSweep(r *report.Report, result *answer.Result) string {
	load := loadOf(r, result.Best).Flag()
	value := r.PrimaryValue(result, result.Best)
	switch m := results.MetricByKey(result.Metric); {
	case !phrase.IsRate(m):
		return fmt.Sprintf("No load has a significantly lower %s than %s.", m.Quantity, load)
	case result.Best == result.Variants()[len(result.Variants())-1]:
		return fmt.Sprintf("Throughput reaches %s at %s, the highest load that was measured.", value, load)
	}
	return fmt.Sprintf("Throughput saturates at %s, with %s.", load, value)
}

// loadOf returns a variant's value of the setting that a load sweep varies.
func loadOf(r *report.Report, id string) param.Field {
	return r.Run.Variant(id).Field(r.Run.Design.SweepAxis())
}
