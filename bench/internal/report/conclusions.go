package report

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/internal/humanize"
)

// Conclusions returns what a report leads with: a verdict, a headline for the whole run, or else the
// conclusion of each result, after any overall one. Identical conclusions are merged, and exceptions follow
// their rule. A large share of failed operations precedes everything but a verdict.
func (r *Report) Conclusions() []doc.Conclusion {
	switch f := &r.Findings; {
	case f.Verdict != "":
		return []doc.Conclusion{{Text: phrase.Join(" ", f.Verdict, r.failedShare())}}
	case f.Headline != "":
		return r.leadWithFailures([]doc.Conclusion{{Text: f.Headline}})
	}

	merged := r.conclusionsOfResults()
	if r.Answer.Overall != nil {
		merged = slices.Insert(merged, 0, r.overallConclusion())
	}
	return r.leadWithFailures(merged)
}

// OverallConclusions is like [Report.Conclusions], but ends with the overall conclusion, which the answer must have.
func (r *Report) OverallConclusions() []doc.Conclusion {
	return r.leadWithFailures([]doc.Conclusion{r.overallConclusion()})
}

// overallConclusion returns the conclusion of the answer's overall result, which it must have.
func (r *Report) overallConclusion() doc.Conclusion {
	c := doc.Conclusion{Text: r.Findings.Overall}
	if a := r.Answer.Overall.Attribution; a != nil {
		c.Reasons = []string{r.Heading(r.ResultOf(a.Slower)) + ": " + r.Explain(a)}
	}
	return c
}

// conclusionsOfResults returns the distinct conclusions of the results, each with its conditions.
func (r *Report) conclusionsOfResults() []doc.Conclusion {
	all := r.Answer.Results
	if len(all) > 1 && r.ExceptionOf(&all[1]) != "" {
		rule := r.Findings.Conclusion(0)
		for n, result := range all {
			if n > 0 {
				rule.Exceptions = append(rule.Exceptions, r.Findings.Conclusion(n).Statement())
			}
			if result.Attribution != nil {
				rule.Reasons = append(rule.Reasons, r.Heading(&result)+": "+r.Explain(result.Attribution))
			}
		}
		return []doc.Conclusion{rule}
	}
	anyComparison := slices.ContainsFunc(all, isComparison)
	var merged []doc.Conclusion
	for n, result := range all {
		if anyComparison && result.Kind == answer.SingleVariant { // the table has its value
			continue
		}
		isImpreciseReference := result.Kind == answer.Inconclusive && len(result.Variants()) == 1 && result.Warning() == nil
		if isImpreciseReference && slices.ContainsFunc(all, answer.Result.HasComparisons) { // the table has its interval
			continue
		}
		own := r.Findings.Conclusion(n)
		i := slices.IndexFunc(merged, func(c doc.Conclusion) bool { return c.Statement() == own.Statement() })
		if i < 0 {
			i = len(merged)
			merged = append(merged, own)
		}
		c := &merged[i]

		conditions := r.Heading(&result)
		if len(all) > 1 {
			c.Conditions = append(c.Conditions, conditions)
		}
		if result.Attribution != nil {
			attribution := r.Explain(result.Attribution)
			if len(c.Conditions) > 1 { // its numbers hold under only one of them
				attribution = conditions + ": " + attribution
			}
			c.Reasons = append(c.Reasons, attribution)
		}
	}
	if len(merged) == 1 && len(merged[0].Conditions) == len(all) {
		merged[0].Conditions = nil
	}
	return merged
}

// ExceptionOf says when a result applies, in a clause that can follow "if". It returns "" unless the first result
// of the run is the rule, and the experiment calls all others exceptions.
func (r *Report) ExceptionOf(result *answer.Result) string {
	when := func(result *answer.Result) string {
		if len(result.Rows) == 0 {
			return ""
		}
		return r.Run.Variant(result.Rows[0].Variant).Exception
	}
	for n := range r.Answer.Results {
		if isRule := when(&r.Answer.Results[n]) == ""; isRule != (n == 0) {
			return ""
		}
	}
	return when(result)
}

// isComparison reports whether a result says more than the value of a single variant.
func isComparison(result answer.Result) bool {
	return result.Kind != answer.SingleVariant && result.Kind != answer.NoData
}

// leadWithFailures starts the first conclusion with the share of failed operations, if that is large.
func (r *Report) leadWithFailures(conclusions []doc.Conclusion) []doc.Conclusion {
	lead := r.failedShare()
	switch {
	case lead == "":
		return conclusions
	case len(conclusions) == 1 && len(conclusions[0].Conditions) == 0:
		conclusions[0].Text = lead + " " + conclusions[0].Text
		return conclusions
	}
	return slices.Insert(conclusions, 0, doc.Conclusion{Text: lead})
}

// failedShare states the highest share of failed operations. It returns "" if none is notable.
func (r *Report) failedShare() string {
	all := r.Summary.Failures
	if len(all) == 0 {
		return ""
	}
	worst := all[0]
	text := humanize.Percent(worst.Share) + " of the operations failed"
	if len(r.Run.MeasuredVariants()) > 1 {
		text += " with " + r.Run.Variant(worst.Variant).Name
	}
	if len(all) > 1 {
		text += fmt.Sprintf(", the highest share among the %d variants with failures", len(all))
	}
	return text + "."
}

// Explain says in which stage the slower of two variants loses its time.
func (r *Report) Explain(a *answer.Attribution) string {
	return phrase.Attribution(a, r.Variant(a.Slower).NameInSentence(), r.Variant(a.Faster).NameInSentence())
}
