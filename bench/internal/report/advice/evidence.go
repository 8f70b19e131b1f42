package advice

import (
	"fmt"

	"raftlab/bench/internal/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/stats"
)

// A conclusion quotes the deciding pair of its result. The tables have the rest, except for a loss or a
// trade-off that the change in the primary metric does not show.

// StateEvidence words the deciding pair of a result, and then whatever else its table would not explain. It
// returns "" if there is neither.
func StateEvidence(r *report.Report, result *answer.Result) string {
	return phrase.Join(" ", StateLosses(r, result), StateTradeOff(r, result))
}

// StateLosses is like StateEvidence, but leaves out what [StateTradeOff] words.
func StateLosses(r *report.Report, result *answer.Result) string {
	var pair, loss string
	if !isPairATradeOff(result) {
		pair = StateComparison(r, result, result.Pair)
	}
	if pair == "" || !isBeyondTable(r, result, result.Pair) { // one such figure is enough
		loss = StateComparison(r, result, lossBeyondTable(r, result))
	}
	return phrase.Join(" ", pair, loss)
}

// StateEvidenceBeyondTable is like StateEvidence, but omits the deciding pair if a table shows it.
func StateEvidenceBeyondTable(r *report.Report, result *answer.Result) string {
	c := lossBeyondTable(r, result)
	if pair := result.Pair; pair != nil && isBeyondTable(r, result, pair) && !isPairATradeOff(result) {
		c = pair
	}
	return phrase.Join(" ", StateComparison(r, result, c), StateTradeOff(r, result))
}

// isPairATradeOff reports whether [StateTradeOff] words the deciding pair of a result.
func isPairATradeOff(result *answer.Result) bool {
	row := result.MainTradeOff()
	return row != nil && result.IsPair(row.Gain)
}

// lossBeyondTable returns the largest reason to avoid a variant that its table does not show, or nil.
func lossBeyondTable(r *report.Report, result *answer.Result) *answer.Comparison {
	for _, row := range result.With(answer.Avoid) {
		if isBeyondTable(r, result, row.Defeat) {
			return row.Defeat
		}
	}
	return nil
}

// isBeyondTable reports whether a significant comparison is by another metric than that of a result's table, or
// between two variants of which neither differs significantly from the baseline.
func isBeyondTable(r *report.Report, result *answer.Result, c *answer.Comparison) bool {
	differs := func(id string) bool { return r.ComparisonOf(id).OrBestCase().Significant() }
	return c.Significant() && (c.Metric != result.Metric || !differs(c.Variant) && !differs(c.Baseline))
}

// StateComparison words a comparison of two variants of a result as a sentence. It returns "" if c is nil or has
// no ratio.
func StateComparison(r *report.Report, result *answer.Result, c *answer.Comparison) string {
	if c == nil || c.Ratio.N == 0 {
		return ""
	}
	named := *c
	names := shortNames(r, []string{c.Variant, c.Baseline})
	if Recommend(r, result) == "" { // no advice precedes the sentence, so nothing has named the setting yet
		names[1] = nameInAdvice(r, c.Baseline)
	}
	named.Name = names[0]
	clause := phrase.Comparison(&named)
	if c.Verdict == stats.Worse && result.Recommends(c.Variant) {
		clause = fmt.Sprintf("%s is only slightly worse (%s, %s)", named.Name, phrase.Delta(c.Ratio), phrase.CI(c.Ratio))
	}
	return fmt.Sprintf("Compared with %s, %s%s.", names[1], clause, LoadOf(r, result, c))
}

// LoadOf names the load of a comparison, as in " with 2 clients". It returns "" unless the result combines
// several loads.
func LoadOf(r *report.Report, result *answer.Result, c *answer.Comparison) string {
	if result.Loads == 0 {
		return ""
	}
	return " with " + r.Heading(r.ResultOf(c.Variant))
}

// StateDeclared words the comparisons that the design of a result declares, except for its deciding pair.
func StateDeclared(r *report.Report, result *answer.Result) string {
	var text string
	for _, c := range result.Declared {
		if !result.IsPair(&c) {
			text = phrase.Join(" ", text, StateComparison(r, result, &c))
		}
	}
	return text
}

// StateTradeOff says what a variant of a result gains and what it pays for that. It returns "" unless
// the result has a trade-off between two metrics or loads.
func StateTradeOff(r *report.Report, result *answer.Result) string {
	row := result.MainTradeOff()
	if row == nil {
		return ""
	}
	label := "Trade-off"
	ids := answer.VariantsOf(result.UndecidedFor(answer.ReasonTradeOff))
	if len(ids) > 2 {
		label += " between " + listVariants(r, ids)
	}
	change := func(c *answer.Comparison) string { return phrase.Change(c) + LoadOf(r, result, c) }
	return fmt.Sprintf("%s: compared with %s, %s %s, but %s.",
		label, nameInAdvice(r, row.Gain.Baseline), nameInAdvice(r, row.Variant), change(row.Gain), change(row.Loss))
}

// StateHiddenDifference words the largest difference that the primary metric of a result hides, unless
// the advice has already taken care of it. It returns "" if there is none.
func StateHiddenDifference(result *answer.Result) string {
	if result.MainTradeOff() != nil {
		return ""
	}
	for _, c := range result.HiddenDifferences() {
		loser := c.Variant
		if c.Verdict == stats.Better {
			loser = c.Baseline
		}
		if !result.Avoids(loser) && !result.Avoids(c.Variant) {
			return "In addition, " + phrase.Comparison(&c) + "."
		}
	}
	return ""
}
