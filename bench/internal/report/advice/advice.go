package advice

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// This file words the advice of a [answer.Result]. It compares nothing itself.

// Recommend says which variants of a result to use, and gives the figure of its deciding pair: "Keep
// peer-transport=stream. It has 2.9x the throughput of unary." The result must have a variant to use.
func Recommend(r *report.Report, result *answer.Result) string {
	w := newWriter(r, result)
	good := answer.VariantsOf(result.With(answer.Use))
	named := good
	if onlyDifference(w.keysOf(good)) == "" { // their names would not fit, and the table marks the others
		named = good[:1]
	}
	verb := "Use "
	if result.Kind == answer.KeepBaseline {
		verb = "Keep "
	}
	choice := verb + w.list(named, humanize.Alternatives)

	pair := result.Pair
	if own := result.Row(named[0]).Comparison; own != nil && len(named) < len(good) && !result.IsPaired(named[0]) {
		pair = own // the deciding pair would be about a variant that the conclusion does not name
	}
	if !hasFigure(pair) {
		return choice + ": no other variant handles this load."
	}
	spread, isKnown := spreadOf(result, good)
	switch {
	case !isKnown || !result.Recommends(pair.Variant) || !result.Recommends(pair.Baseline):
		return choice + ". " + w.figure(pair, named...)
	case len(named) < len(good):
		others := "the " + humanize.Plural(len(good)-1, "other good variant")
		if len(good) == 2 {
			others = w.name(good[1])
		}
		return fmt.Sprintf("%s. Its %s is within %s of that with %s.", choice, quantityOf(pair), spread, others)
	}
	return fmt.Sprintf("%s. Their %s differs by at most %s.", choice, quantityOf(pair), spread)
}

// spreadOf formats the largest difference between any two of some variants that their intervals allow. It is
// unknown unless each is the baseline or has an interval, under a single load.
func spreadOf(result *answer.Result, ids []string) (spread string, isKnown bool) {
	lo, hi := 1.0, 1.0
	for _, id := range xslices.Without(ids, result.Baseline) {
		c := result.Row(id).Comparison
		if c == nil || !c.Ratio.HasInterval() {
			return "", false
		}
		lo, hi = min(lo, c.Ratio.Lo), max(hi, c.Ratio.Hi)
	}
	widest := stats.Estimate{Lo: 1, Hi: hi / lo}
	if len(ids) == 2 { // they differ in only one direction
		widest = stats.Estimate{Lo: lo, Hi: hi}
	}
	return phrase.MaxDeviation(widest), result.Loads == 0
}

// AdviseAgainst words a result that has variants to avoid, but none that is known to be good. It names those that
// are ahead all the same: "chunk-size=32KiB and 1MiB were fastest; avoid 64KiB (-31%)."
func AdviseAgainst(r *report.Report, result *answer.Result) string {
	w := newWriter(r, result)
	avoided := result.With(answer.Avoid)
	loser := xslices.Prefer(avoided, func(row answer.Row) bool { return result.IsPair(row.Defeat) })
	loss := fromSideOf(loser.Variant, loser.Defeat)
	open := answer.VariantsOf(xslices.Filter(result.With(answer.Undecided), isContender))
	isImprecise := len(result.UndecidedFor(answer.ReasonImprecise)) == len(open)

	if len(open) > 1 && isImprecise && w.areAhead(open) {
		leaders := phrase.StartWithName(w.list(open, shortList))
		rank := "best"
		if results.IsThroughput(result.Metric) || results.IsLatency(result.Metric) {
			rank = "fastest"
		}
		return fmt.Sprintf("%s were %s; avoid %s (%s).", leaders, rank, w.name(loser.Variant), w.change(&loss))
	}
	text := "Avoid " + w.name(loser.Variant) + ". " + w.figure(&loss, loser.Variant)
	if !isImprecise && result.Loads == 0 {
		text += " No further advice: " + WhyUndecided(r, result) + "."
	}
	return text
}

// isContender reports whether an undecided variant may be the best choice.
func isContender(row answer.Row) bool {
	return row.Reason != answer.ReasonUnexercised && row.Reason != answer.ReasonNotASetting
}

func shortList(names []string) string { return humanize.ShortList(names, phrase.MaxNamed+1) }

// areAhead reports whether the variants that nothing beats have the best values, under a single load. They need
// not: an interval can be too wide to lose, and a variant can lose by another metric.
func (w *writer) areAhead(unbeaten []string) bool {
	metric := results.MetricByKey(w.result.Metric)
	score := func(id string) float64 {
		value := w.Variant(id).Metrics[metric.Key].Center
		if results.Direction(metric.Key) == stats.HigherIsBetter {
			return value
		}
		return -value
	}
	isAhead := func(id string) bool {
		return xslices.All(w.result.With(answer.Avoid), func(row answer.Row) bool { return score(id) > score(row.Variant) })
	}
	return w.result.Loads == 0 && xslices.All(unbeaten, isAhead)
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
		return w.figure(pair) + " Advice " + phrase.NeedsRepetitions(result.MinRepetitions) + "."
	case why == tooWide && pair.Verdict == stats.Inconclusive: // the figure says as much
		return "Inconclusive: " + w.clause(pair) + "."
	}
	return "Inconclusive: " + why + ". " + w.figure(pair)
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
		return w.figure(result.Pair)
	case result.Loads > 0:
		return phrase.Join(" ", "Trade-off: no variant is best under every load.", w.figure(result.Pair))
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
