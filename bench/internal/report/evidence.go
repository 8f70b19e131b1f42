package report

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/stats"
)

// A conclusion quotes only the figures that decide it. The tables have the rest.

// decidingEvidence returns the main reason to avoid a variant by the primary metric, and the main one
// by any other, which the table's changes would not explain. If there is neither, it returns the
// comparison with the best variant that allows the largest difference. Both may be nil.
func decidingEvidence(result *analysis.Result) (primary, secondary *analysis.Comparison) {
	for _, j := range result.Advice.Avoid { // the largest loss comes first
		isBaseline := j.Variant == result.Baseline // what a change gains matters even more
		switch isPrimary := j.Evidence.Metric == result.Metric; {
		case isPrimary && (primary == nil || isBaseline):
			primary = j.Evidence
		case !isPrimary && (secondary == nil || isBaseline):
			secondary = j.Evidence
		}
	}
	if len(result.Advice.Avoid) == 0 {
		for _, j := range slices.Concat(result.Advice.Undecided, result.Advice.Good) {
			if j.Evidence != nil && (primary == nil || j.Evidence.Ratio.MaxFactor() > primary.Ratio.MaxFactor()) {
				primary = j.Evidence
			}
		}
	}
	return primary, secondary
}

// StateEvidence words the figures that decide the advice of a result. It returns "" if there are none.
func (r *Report) StateEvidence(result *analysis.Result) string {
	primary, _ := decidingEvidence(result)
	return phrase.Join(" ", r.stateComparison(result, primary), r.StateSecondaryLoss(result), r.StateTradeOff(result))
}

// StateEvidenceBeyondTable words the figures behind the advice that a table does not show, if it only compares
// the primary metric with the baseline. It returns "" if there are none.
func (r *Report) StateEvidenceBeyondTable(result *analysis.Result) string {
	return phrase.Join(" ",
		r.stateComparison(result, r.lossBeyondTable(result)), r.StateSecondaryLoss(result), r.StateTradeOff(result))
}

// lossBeyondTable returns the largest loss in the primary metric between two variants of which neither
// differs significantly from the baseline, or nil.
func (r *Report) lossBeyondTable(result *analysis.Result) *analysis.Comparison {
	differs := func(id string) bool { return id != result.Baseline && r.Variant(id).Ratio.Significant() }
	for _, j := range result.Advice.Avoid {
		if e := j.Evidence; e.Metric == result.Metric && !e.IsBound && !differs(e.Variant) && !differs(e.Baseline) {
			return e
		}
	}
	return nil
}

// StateSecondaryLoss words the main reason to avoid a variant that is not in the primary metric, or returns "".
func (r *Report) StateSecondaryLoss(result *analysis.Result) string {
	_, secondary := decidingEvidence(result)
	return r.stateComparison(result, secondary)
}

// stateComparison words a comparison of two variants as a sentence. It returns "" for nil.
func (r *Report) stateComparison(result *analysis.Result, evidence *analysis.Comparison) string {
	if evidence == nil {
		return ""
	}
	c := *evidence
	names := r.shortNames([]string{c.Variant, c.Baseline})
	c.Name = names[0]
	clause := phrase.Comparison(&c)
	if c.Verdict == stats.Worse && result.Advice.IsGood(c.Variant) {
		clause = fmt.Sprintf("%s is only slightly worse (%s, %s)", c.Name, phrase.Delta(c.Ratio), phrase.CI(c.Ratio))
	}
	return fmt.Sprintf("Compared with %s, %s.", names[1], clause)
}

// mainTradeOff returns the judgment whose gain and loss a conclusion quotes, or nil.
func mainTradeOff(result *analysis.Result) *analysis.Judgment {
	for _, j := range result.Advice.Undecided {
		if j.Gain != nil && j.Variant != result.Baseline { // as in the tables, the baseline is a denominator
			return &j
		}
	}
	return nil
}

// StateTradeOff says what a variant of a result gains and what it pays for that. It returns "" unless
// the result has a trade-off between two metrics.
func (r *Report) StateTradeOff(result *analysis.Result) string {
	j := mainTradeOff(result)
	if j == nil {
		return ""
	}
	label := "Trade-off"
	ids := analysis.VariantsOf(result.Advice.UndecidedFor(analysis.ReasonTradeOff))
	if len(ids) > 2 {
		r.sortAsMeasured(ids)
		label += " between " + listNames(r.shortNames(ids), humanize.List)
	}
	return fmt.Sprintf("%s: compared with %s, %s %s, but %s.",
		label, r.nameInAdvice(j.Gain.Baseline), r.nameInAdvice(j.Variant), phrase.Change(j.Gain), phrase.Change(j.Loss))
}

// StateHiddenDifference words the largest difference that the primary metric of a result hides, unless
// the advice has already taken care of it. It returns "" if there is none.
func (r *Report) StateHiddenDifference(result *analysis.Result) string {
	if mainTradeOff(result) != nil {
		return ""
	}
	for _, c := range result.HiddenDifferences() {
		loser := c.Variant
		if c.Verdict == stats.Better {
			loser = c.Baseline
		}
		if !result.Advice.Avoids(loser) && !result.Advice.Avoids(c.Variant) {
			return "In addition, " + phrase.Comparison(&c) + "."
		}
	}
	return ""
}
