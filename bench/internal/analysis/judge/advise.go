package judge

import (
	"cmp"
	"math"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/xslices"
)

// advise judges the rows of a result whose variants are alternatives, and sets its best variant and its kind.
// The rows must have their comparisons, and those that have failed their judgments.
func (j *judge) advise(r *answer.Result) {
	candidates := j.separateTwins(r, j.advisableVariants(r))

	var contestants []string
	for _, id := range candidates {
		row := r.Row(id)
		if row.Judgment = j.checkCandidate(r, id, len(candidates) == 1); row.Advice == "" {
			contestants = append(contestants, id)
		}
	}

	c := j.compareAll(r, contestants)
	c.hasUnknownRival = len(contestants) < len(candidates)
	judgments, best := c.judge()
	for id, judgment := range judgments {
		r.Row(id).Judgment = judgment
	}
	r.Best = cmp.Or(best, r.Baseline)
	j.preferLessCPU(r)
	r.Kind = kindOfAdvice(r, j.Run)
	j.findLargeEnough(r)
}

// preferLessCPU replaces the variant that would be advised with one that is as good, if that needs clearly less CPU
// time. An explanation is about what helps its load, so it has no such preference.
func (j *judge) preferLessCPU(r *answer.Result) {
	good := answer.VariantsOf(r.With(answer.Use))
	if len(good) < 2 || j.Run.Experiment.Explanation != nil {
		return
	}
	usual := xslices.Prefer(good, func(id string) bool { return id == r.Baseline })
	for _, c := range j.Compare(results.MetricLeaderCPU, stats.Confidence, usual, good...) {
		isClear := c.Verdict == stats.Better && c.Ratio.HasInterval() && c.Ratio.Hi < 1-stats.EquivalenceMargin
		if isClear && (r.CPUSaving == nil || c.Ratio.Center < r.CPUSaving.Ratio.Center) {
			r.Best = c.Variant
			r.CPUSaving = &c
		}
	}
}

// advisableVariants returns the variants that have not failed and that a user could choose. It judges the rows of
// those that a user could not.
func (j *judge) advisableVariants(r *answer.Result) []string {
	var candidates []string
	for i := range r.Rows {
		switch row := &r.Rows[i]; {
		case row.Advice == answer.Failed:
		case j.mayWorkByChance(r, row.Variant):
			row.Judgment = undecided(answer.ReasonChance)
		case !j.Samples(row.Variant).Variant.IsAdvisable():
			row.Judgment = undecided(answer.ReasonNotASetting)
		default:
			candidates = append(candidates, row.Variant)
		}
	}
	return candidates
}

// checkCandidate returns the judgment of a variant that cannot be compared with any other, or else the zero
// value. A warning is left to the variant's comparisons, unless it has no rival.
func (j *judge) checkCandidate(r *answer.Result, id string, isAlone bool) answer.Judgment {
	v := j.Samples(id)
	switch warning := cmp.Or(analysis.CheckCensored(r.Metric, v), analysis.CheckReliable(v)); {
	case isAlone && len(r.Unexercised) > 0:
		return undecided(answer.ReasonUnexercised)
	case v.Trials == 0:
		problem := v.ErrorProblem(answer.ProblemUnmeasured)
		return answer.Judgment{Advice: answer.Undecided, Reason: answer.ReasonUnmeasured, Problem: problem}
	case warning != nil && isAlone:
		return answer.Judgment{Advice: answer.Undecided, Reason: answer.ReasonNotComparable, Warning: warning}
	case v.Estimate(r.Metric).N < r.MinRepetitions:
		return undecided(answer.ReasonFewRepetitions)
	}
	return answer.Judgment{}
}

// compareAll compares some variants of a result with each other. It prefers those with the fewest
// changes from the baseline, so that no change is recommended first that is not known to help.
//
// The comparisons with the baseline are those of the rows, which the tables show. The data decide
// which of the others matter, so these have the Šidák correction for all pairs.
func (j *judge) compareAll(r *answer.Result, ids []string) *contest {
	changes := func(id string) int {
		return len(results.ChangedAxes(j.Run.Experiment.Axes, j.Run.Variant(id), j.Run.Variant(r.Baseline)))
	}
	slices.SortStableFunc(ids, func(v, w string) int { return cmp.Compare(changes(v), changes(w)) })

	c := &contest{
		ids:         ids,
		baseline:    r.Baseline,
		comparisons: map[pair]answer.Comparison{},
		hiddenCosts: map[pair]bool{},
		nameOf:      func(id string) string { return j.Samples(id).Name },
	}
	for _, comparison := range r.Comparisons() {
		c.comparisons[pair{comparison.Variant, r.Baseline}] = *comparison.OrBestCase()
	}
	level := math.Pow(stats.Confidence, 2/float64(len(ids))) // each of n rows has n-1 of the n(n-1)/2 pairs
	for i, id := range ids {
		for _, other := range ids {
			c.hiddenCosts[pair{id, other}] = j.hidesCost(j.Samples(id), j.Samples(other))
		}
		if id == r.Baseline || i == len(ids)-1 {
			continue
		}
		for _, comparison := range j.Compare(r.Metric, level, id, ids...) {
			if _, isKnown := c.comparisons[pair{id, comparison.Variant}]; !isKnown {
				c.comparisons[pair{comparison.Variant, id}] = *comparison.OrBestCase()
			}
		}
	}
	return c
}

// hidesCost reports whether two variants differ in something that their comparison does not show: a guarantee,
// or hardware or a load that each of them chooses.
func (j *judge) hidesCost(v, w *analysis.Samples) bool {
	info := &j.Run.Experiment
	conditions := xslices.Filter(info.Axes, func(axis string) bool {
		return param.IsWorkload(axis) && v.Variant.Params[axis] != "" && w.Variant.Params[axis] != ""
	})
	changes := results.ChangedAxes(slices.Concat(info.Guarantees(), conditions), &v.Variant, &w.Variant)
	return slices.ContainsFunc(changes, func(axis string) bool {
		return v.Variant.Field(axis).Guarantee() != w.Variant.Field(axis).Guarantee()
	})
}

// kindOfAdvice returns the kind of a result whose rows have their advice. "Keep" is for a baseline that the
// user has already.
func kindOfAdvice(r *answer.Result, run *results.Run) answer.Kind {
	good := r.With(answer.Use)
	isUnknown := len(r.UndecidedFor(answer.ReasonFewRepetitions, answer.ReasonNotComparable)) > 0
	open := len(r.With(answer.Undecided)) - len(r.UndecidedFor(answer.ReasonNotASetting))
	switch {
	case len(good) == 1 && good[0].Variant == r.Baseline && run.Variant(r.Baseline).IsCurrent():
		return answer.KeepBaseline
	case len(good) > 0:
		return answer.UseGood
	case len(r.UndecidedFor(answer.ReasonTradeOff)) > 0 && !isUnknown:
		return answer.TradeOff
	case len(r.With(answer.Avoid)) > 0:
		return answer.AvoidLosers
	case open > 0 && len(r.UndecidedFor(answer.ReasonUnexercised)) == open:
		return answer.NotExercised
	}
	return answer.Inconclusive
}
