package judge

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/internal/xslices"
)

// judge decides the result of one group.
type judge struct {
	*analysis.Analyzer

	group   *results.Group
	metric  string
	working []*analysis.Samples // see [analysis.Analyzer.Working]
}

func newJudge(a *analysis.Analyzer, g *results.Group) *judge {
	return &judge{Analyzer: a, group: g, metric: a.PrimaryMetric(g), working: a.Working(g)}
}

// decide compares the variants with the first one that works, and concludes what the group's goal asks for.
func (j *judge) decide() answer.Result {
	r := j.newResult()
	j.markFailures(&r)
	works := func(v *analysis.Samples) bool { return r.Row(v.Variant.ID).Advice != answer.Failed }
	if len(j.working) > 0 && j.group.Baseline != "" {
		r = j.compareWith(xslices.Prefer(j.working, works))
		j.markFailures(&r) // now also against the baseline
	}
	r.Declared = j.compareDeclared(&r)

	switch purpose := j.group.Goal.Purpose; {
	case len(j.working) == 0:
	case r.Baseline == "":
		r.Kind = answer.Described
	case len(r.Rows) == 1 && j.working[0].TooShort(j.metric):
		r.Kind = answer.Inconclusive
	case len(r.Rows) == 1:
		r.Kind = answer.SingleVariant
	case purpose == results.PurposeChoose:
		j.advise(&r)
		r.Pair = decidingPair(j.Run, &r)
		r.Remedy = j.findRemedy(&r)
		r.Attribution = j.attribute(&r)
	case purpose == results.PurposeSaturate && len(j.working) > 1:
		j.findSaturation(&r)
	default:
		r.Kind = answer.Described
		r.Pair = decidingPair(j.Run, &r)
		r.Attribution = j.attribute(&r)
		if j.Run.Experiment.IsMerged {
			j.markTradeOff(&r)
		}
	}
	return r
}

// markTradeOff keeps the result of two runs from ranking them if they differ in a guarantee.
func (j *judge) markTradeOff(r *answer.Result) {
	if len(r.With(answer.Failed)) > 0 || len(j.working) < 2 || !j.hidesCost(j.working[0], j.working[1]) {
		return
	}
	r.Kind = answer.TradeOff
	for i := range r.Rows {
		r.Rows[i].Judgment = undecided(answer.ReasonTradeOff)
	}
}

// newResult returns a result whose rows have neither comparisons nor judgments.
func (j *judge) newResult() answer.Result {
	r := answer.Result{Kind: answer.NoData, Conditions: j.group.Conditions, Metric: j.metric}
	for _, id := range j.group.Variants {
		r.Rows = append(r.Rows, answer.Row{Variant: id})
		if j.Samples(id).Worked() {
			r.Measured++
		}
	}
	return r
}

// compareWith returns a result whose rows are compared with a variant, which is the best for now.
func (j *judge) compareWith(baseline *analysis.Samples) answer.Result {
	r := j.newResult()
	comparisons := j.Compare(j.metric, stats.Confidence, baseline.Variant.ID, j.group.Variants...)
	setComparisons(&r, baseline, comparisons, stats.Confidence)
	return r
}

// setComparisons gives the rows their comparisons with a baseline, which hold at some confidence level.
func setComparisons(r *answer.Result, baseline *analysis.Samples, comparisons []answer.Comparison, level float64) {
	r.Baseline = baseline.Variant.ID
	r.Best = r.Baseline
	r.Repetitions = len(baseline.Values(r.Metric))
	for _, c := range comparisons {
		r.Row(c.Variant).Comparison = &c
		if c.IsValid() {
			r.Repetitions = min(r.Repetitions, c.Ratio.N)
		}
	}
	r.MinRepetitions = analysis.MinRepetitions(r.Metric, baseline)
	if r.Repetitions >= r.MinRepetitions {
		r.Confidence = level
	}
}

// markFailures judges the variants that cannot handle the load. A variant also fails if it has many more
// errors than the baseline, or than one of its alternatives.
func (j *judge) markFailures(r *answer.Result) {
	for i := range r.Rows {
		v := j.Samples(r.Rows[i].Variant)
		problem := v.FindProblem(r.Metric, cmp.Or(j.Samples(r.Baseline), v))
		// Most variants would even pass beside one without any errors, and need not be compared with all others.
		mayFail := v.FindProblem(r.Metric, &analysis.Samples{}) != nil
		for _, other := range j.working {
			isAlternative := j.group.Goal.Purpose == results.PurposeChoose && other.Variant.IsAdvisable()
			if problem == nil && mayFail && isAlternative && !j.hidesCost(v, other) {
				problem = v.FindProblem(r.Metric, other)
			}
		}
		if problem != nil && problem.Kind != answer.ProblemUnmeasured {
			r.Rows[i].Judgment = answer.Judgment{Advice: answer.Failed, Problem: problem}
		}
	}
}

// compareDeclared returns the comparisons of the declared pairs whose baselines work. One that a row has
// is not estimated again, so that a report has one interval for it.
func (j *judge) compareDeclared(r *answer.Result) []answer.Comparison {
	var declared []answer.Comparison
	level := stats.PerComparisonConfidence(stats.Confidence, len(j.group.Pairs))
	for _, p := range j.group.Pairs {
		switch {
		case p.Baseline == r.Baseline:
			declared = append(declared, *r.Row(p.Variant).Comparison)
		case slices.Contains(j.working, j.Samples(p.Baseline)):
			declared = append(declared, j.Compare(j.metric, level, p.Baseline, p.Variant)...)
		}
	}
	return declared
}

// attribute explains the difference in the deciding pair, or returns nil.
func (j *judge) attribute(r *answer.Result) *answer.Attribution {
	switch pair := r.Pair; {
	case pair == nil || !hasVerdicts(r):
	case pair.Verdict == stats.Better:
		return analysis.Attribute(pair.Metric, j.Samples(pair.Variant), j.Samples(pair.Baseline))
	case pair.Verdict == stats.Worse:
		return analysis.Attribute(pair.Metric, j.Samples(pair.Baseline), j.Samples(pair.Variant))
	}
	return nil
}

// hasVerdicts reports whether the comparisons have intervals, and no warning invalidates any of them.
func hasVerdicts(r *answer.Result) bool {
	return r.Repetitions >= r.MinRepetitions && r.Warning() == nil
}

func undecided(reason answer.Reason) answer.Judgment {
	return answer.Judgment{Advice: answer.Undecided, Reason: reason}
}
