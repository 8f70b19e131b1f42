package report

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/judge"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// Conclusions returns what a report leads with: a verdict, a headline for the whole run, or else the
// conclusion of each result, after any overall one. Identical conclusions are merged. A large share of
// failed operations precedes everything but a verdict.
func (r *Report) Conclusions() []doc.Conclusion {
	switch f := &r.Findings; {
	case f.Verdict != "":
		return []doc.Conclusion{{Text: phrase.Join(" ", f.Verdict, failedShare(r.Run))}}
	case f.Headline != "":
		return leadWithFailures(r.Run, []doc.Conclusion{{Text: f.Headline}})
	}

	merged := r.conclusionsOfResults()
	if r.Answer.Overall != nil {
		merged = slices.Insert(merged, 0, r.overallConclusion())
	}
	return leadWithFailures(r.Run, merged)
}

// overallConclusion returns the conclusion of the answer's overall result, which it must have.
func (r *Report) overallConclusion() doc.Conclusion {
	c := doc.Conclusion{Text: r.Findings.Overall}
	if a := r.Answer.Overall.Attribution; a != nil {
		c.Reasons = []string{r.Heading(r.ResultOf(a.Slower)) + ": " + formatAttribution(r, a)}
	}
	return c
}

// briefConclusions returns the conclusions that the brief report has room for, and a sentence that counts the
// others. An overall conclusion stands for those that it combines.
func briefConclusions(r *Report) (shown []doc.Conclusion, rest string) {
	if r.Answer.Overall == nil {
		return abridge(r.Conclusions(), MaxDetailedResults, "more result")
	}
	shown = leadWithFailures(r.Run, []doc.Conclusion{r.overallConclusion()})
	return shown, "The HTML report has the result of each load."
}

// conclusionsOfResults returns the distinct conclusions of the results, each with its conditions.
func (r *Report) conclusionsOfResults() []doc.Conclusion {
	all := r.Answer.Results
	anyComparison := slices.ContainsFunc(all, isComparison)
	var merged []doc.Conclusion
	for n, result := range all {
		if anyComparison && result.Kind == judge.SingleVariant { // the table has its value
			continue
		}
		isImpreciseReference := result.Kind == judge.Inconclusive && len(result.Variants()) == 1 && result.Warning() == nil
		if isImpreciseReference && slices.ContainsFunc(all, hasComparisons) { // the table has its interval
			continue
		}
		text := r.Findings.conclusion(n)
		i := slices.IndexFunc(merged, func(c doc.Conclusion) bool { return c.Text == text })
		if i < 0 {
			i = len(merged)
			merged = append(merged, doc.Conclusion{Text: text})
		}
		c := &merged[i]

		conditions := r.Heading(&result)
		if len(all) > 1 {
			c.Conditions = append(c.Conditions, conditions)
		}
		if result.Attribution != nil {
			attribution := formatAttribution(r, result.Attribution)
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

// reasonSection follows the tables of the brief report with the explanation of the first conclusion.
// A report of several runs has no room for it.
func reasonSection(r *Report, numRuns int) doc.Section {
	conclusions := r.Conclusions()
	if numRuns > 1 || len(conclusions) == 0 || len(conclusions[0].Reasons) == 0 {
		return doc.Section{}
	}
	return doc.InBrief(doc.Paragraph{Text: conclusions[0].Reasons[0]})
}

// isComparison reports whether a result says more than the value of a single variant.
func isComparison(result judge.Result) bool {
	return result.Kind != judge.SingleVariant && result.Kind != judge.NoData
}

func hasComparisons(result judge.Result) bool { return len(result.Comparisons()) > 0 }

// leadWithFailures starts the first conclusion with the share of failed operations, if that is large.
func leadWithFailures(run *results.Run, conclusions []doc.Conclusion) []doc.Conclusion {
	lead := failedShare(run)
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
func failedShare(run *results.Run) string {
	all := analysis.NotableFailures(run)
	if len(all) == 0 {
		return ""
	}
	worst := mostFailures(all)
	text := humanize.Percent(worst.Share) + " of the operations failed"
	if len(run.MeasuredVariants()) > 1 {
		text += " with " + run.Variant(worst.Variant).Name
	}
	if len(all) > 1 {
		text += fmt.Sprintf(", the highest share among the %d variants with failures", len(all))
	}
	return text + "."
}

func mostFailures(all []analysis.Failures) analysis.Failures {
	return slices.MaxFunc(all, func(a, b analysis.Failures) int { return cmp.Compare(a.Share, b.Share) })
}
