package advice

import (
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// This file words the advice of a [answer.Result]. It compares nothing itself.

// Recommend names the [Choice] of a result, which must have one, and gives the figure of its deciding pair: "Keep
// peer-transport=stream. With unary, throughput is 66% lower." The table marks any variants that are as good.
func Recommend(r *report.Report, result *answer.Result) string {
	w := newWriter(r, result)
	id := Choice(r, result)
	verb, name := phrase.Capitalize(Verb(r, id)), phrase.Join(" if ", w.name(id), r.ExceptionOf(result))

	pair := quotedPair(r, result, id)
	evidence := ". " + w.figure(pair, id)
	switch {
	case !hasFigure(pair):
		evidence = ": no other variant handles this load."
	case !result.Recommends(id):
		evidence = ": nothing was shown to beat it" + evidence
	case id == result.Baseline && pair.Verdict != stats.Worse:
		evidence = ": nothing beats it by " + humanize.Percent(stats.EquivalenceMargin) + evidence
	}
	if id == result.Baseline && r.ExceptionOf(result) == "" && len(verb+" "+name+evidence) > maxLength {
		name = answer.TheBaseline // the table marks it
	}
	return verb + " " + name + evidence
}

// quotedPair returns the comparison that the conclusion of a result quotes, given its [Choice]. It may be nil.
func quotedPair(r *report.Report, result *answer.Result, choice string) *answer.Comparison {
	pair := result.Pair
	if own := result.Row(choice).Comparison; own != nil && (pair == nil || !r.Run.IsSameChoice(pair.Variant, choice)) {
		return own.OrBestCase() // the deciding pair would be about a variant that the conclusion does not name
	}
	return pair
}

// StateException words a result that has a [report.Report.ExceptionOf] by what it adds to the first result: "Use
// chunking=paced if small writes share a slow link with large ones." It returns "" if the result has no advice.
func StateException(r *report.Report, result *answer.Result) string {
	rule := &r.Answer.Results[0]
	choice := Choice(r, result)
	isSame := rule.Kind != answer.Inconclusive && Choice(r, rule) != "" && r.Run.IsSameChoice(choice, Choice(r, rule))
	switch {
	case result.Kind == answer.Inconclusive:
	case choice != "" && !isSame:
		return Recommend(r, result)
	case result.Kind != answer.TradeOff && len(result.With(answer.Avoid)) > 0:
		return nameLosers(r, result)
	case choice != "":
		return "The choice is the same if " + r.ExceptionOf(result) + "."
	}
	return ""
}

// StateCPUSaving says why the [Choice] of a result is preferred to one that is as good, or returns "".
func StateCPUSaving(r *report.Report, result *answer.Result) string {
	c := result.CPUSaving
	if c == nil || c.Variant != Choice(r, result) {
		return ""
	}
	return "It needs " + phrase.Magnitude(c) + " less of the leader's CPU time than " +
		Difference(r, c.Baseline, c.Variant) + "."
}

// maxLength is the length of a conclusion that fills two lines of a terminal.
const maxLength = 2 * (80 - len("  => "))

// AdviseAgainst words a result that has variants to avoid, but no [Choice]: "Avoid chunk-size=4KiB and 64KiB. With
// 4KiB, throughput is 31% lower than with 1MiB."
func AdviseAgainst(r *report.Report, result *answer.Result) string {
	text := nameLosers(r, result)
	if why := WhyUndecided(r, result); why != tooWide && result.Loads == 0 {
		text += " No further advice: " + why + "."
	}
	return text
}

// nameLosers says which variants to avoid, and gives the figure of the deciding pair.
func nameLosers(r *report.Report, result *answer.Result) string {
	w := newWriter(r, result)
	avoided := answer.VariantsOf(result.With(answer.Avoid))
	text := "Avoid " + w.list(avoided, func(names []string) string { return humanize.ShortList(names, phrase.MaxNamed) })
	topic := ""
	if len(avoided) == 1 {
		topic = avoided[0]
	}
	return phrase.Join(" ", phrase.Join(" if ", text, r.ExceptionOf(result))+".", w.figure(result.Pair, topic))
}

// StateInconclusive says why a result supports no advice, and gives what its deciding pair has shown.
func StateInconclusive(r *report.Report, result *answer.Result) string {
	w := newWriter(r, result)
	why := WhyUndecided(r, result)
	pair := result.Pair
	switch {
	case !hasFigure(pair):
		return "Inconclusive: " + why + "."
	case !pair.HasEvidence() && result.Warning() == nil: // the figure is all that the user has asked for
		return w.figure(pair, "") + " Advice " + phrase.NeedsRepetitions(result.MinRepetitions) + "."
	case why == tooWide && pair.Verdict == stats.Inconclusive: // the figure says as much
		return "Inconclusive: " + w.clause(pair) + "."
	}
	return "Inconclusive: " + why + ". " + w.figure(pair, "")
}

const tooWide = "the intervals are too wide to rank the variants"

// WhyUndecided gives the most basic reason why a result has no good variant, as a clause.
func WhyUndecided(r *report.Report, result *answer.Result) string {
	var unmeasured []string
	for _, c := range result.Unmeasured() {
		unmeasured = append(unmeasured, phrase.OrBaseline(c.Name))
	}
	repetitions := result.Repetitions
	for _, j := range result.UndecidedFor(answer.ReasonFewRepetitions) {
		repetitions = min(repetitions, r.Variant(j.Variant).Metrics[result.Metric].N)
	}
	switch {
	case len(result.With(answer.Failed)) == len(result.Rows):
		return "every variant is excluded"
	case result.Warning() != nil:
		return result.Warning().String()
	case repetitions < result.MinRepetitions:
		return phrase.TooFewRepetitions(repetitions, result.MinRepetitions)
	case len(unmeasured) > 0:
		return "there are no valid trials of " + humanize.ShortList(unmeasured, phrase.MaxNamed)
	}
	return tooWide
}

// StateTradeOff says what each side of a trade-off gains, and leaves the choice to the reader.
func StateTradeOff(r *report.Report, result *answer.Result) string {
	w := newWriter(r, result)
	row := result.MainTradeOff()
	switch {
	case row != nil:
		relation, _ := phrase.Relation(row.Loss)
		loss := w.withLoad(w.upTo(row.Loss)+relation, row.Loss)
		if row.Loss.Metric != row.Gain.Metric {
			loss = quantityOf(row.Loss) + " is " + loss
		}
		return "Trade-off: " + w.clause(row.Gain) + ", but " + loss + "."
	case result.Loads > 0 && !hasPrice(result):
		return w.figure(result.Pair, "")
	case result.Loads > 0:
		return phrase.Join(" ", "Trade-off: no variant is best under every load.", w.figure(result.Pair, ""))
	}
	// The variants differ in their guarantees, so all that can be said is what these cost.
	choices := xslices.Filter(result.Variants(), func(id string) bool {
		return id == result.Baseline || !result.Avoids(id) && result.Row(id).Advice != answer.Failed
	})
	paired := xslices.Filter(choices, func(id string) bool { return id != result.Baseline && result.IsPaired(id) })
	isShortList := len(choices) <= phrase.MaxNamed && onlyDifference(w.keysOf(choices)) != ""
	if !isShortList && len(paired) > 0 { // the table has the others
		choices = paired
	}
	if !hasPrice(result) {
		return phrase.Capitalize(w.values(choices)) + "."
	}
	return "Trade-off: " + w.values(choices) + "."
}

// hasPrice reports whether any side of a trade-off is known to differ from the baseline in what was measured.
// Otherwise, the variants differ only in a guarantee, and the run shows nothing to trade for it.
func hasPrice(result *answer.Result) bool {
	return slices.ContainsFunc(result.UndecidedFor(answer.ReasonTradeOff), func(row answer.Row) bool {
		c := row.Comparison
		return row.Defeat != nil || c != nil && (c.OrBestCase().Significant() || len(c.HiddenDifferences()) > 0)
	})
}
