package analysis

import (
	"cmp"
	"math"
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// guaranteeAxes are the settings that change the store's guarantees or the faults it faces. Users
// don't choose them by speed alone, so variants that differ in one of them never beat each other.
var guaranteeAxes = results.SettingsWithRole(setting.RoleGuarantee, setting.RoleScenario)

// advise sets the advice, the best variant and the kind of a result whose variants are
// alternatives. The result must have its comparisons with the baseline.
func (a *Analyzer) advise(r *Result) {
	var candidates []string
	r.Advice.Failed, candidates = a.separateFailures(r)
	candidates, references := a.separateReferences(candidates)
	candidates, twins := a.separateTwins(r, candidates)

	var undecided []Judgment
	var comparable []string
	for _, id := range candidates {
		switch j := a.checkCandidate(r, id, len(candidates) == 1); {
		case len(candidates) == 1 && len(twins) > 0:
			undecided = append(undecided, Judgment{Variant: id, Reason: ReasonUnexercised})
		case j != nil:
			undecided = append(undecided, *j)
		default:
			comparable = append(comparable, id)
		}
	}

	c := a.compareAll(r, comparable)
	c.hasUnknownRival = len(undecided) > 0
	advice, best := c.judge()
	advice.Undecided = slices.Concat(advice.Undecided, undecided)
	for _, id := range twins {
		advice.Undecided = append(advice.Undecided, Judgment{Variant: id, Reason: ReasonUnexercised})
	}
	advice.Failed = r.Advice.Failed
	r.Advice = advice
	r.Best = cmp.Or(best, r.Baseline)
	r.Kind = kindOf(&advice, a.declaredBaseline(r))
	r.Advice.Undecided = append(r.Advice.Undecided, references...)
	a.findLargeEnough(r)
	if r.Baseline != r.Variants[0] {
		r.substitute = a.findSubstitute(r, comparable)
	}
}

// findSubstitute returns one of some variants that is reliable and not beaten, or "". It need not be known as
// the best, because any of them is better than a failure.
func (a *Analyzer) findSubstitute(r *Result, ids []string) string {
	substitute := ""
	for _, id := range ids {
		isSuitable := !r.Advice.Avoids(id) && checkReliable(a.samples[id]) == nil
		if isSuitable && (substitute == "" || id == r.Best) {
			substitute = id
		}
	}
	return substitute
}

// separateReferences takes the variants that are not [results.Variant.IsAdvisable] out of the contest.
func (a *Analyzer) separateReferences(ids []string) (advisable []string, references []Judgment) {
	for _, id := range ids {
		if a.samples[id].Variant.IsAdvisable() {
			advisable = append(advisable, id)
		} else {
			references = append(references, Judgment{Variant: id, Reason: ReasonNotASetting})
		}
	}
	return advisable, references
}

// declaredBaseline returns the baseline of a result if the experiment has declared it, and
// otherwise "".
func (a *Analyzer) declaredBaseline(r *Result) string {
	if a.samples[r.Baseline].Variant.Baseline {
		return r.Baseline
	}
	return ""
}

// separateFailures returns the variants of a result that cannot handle the load, and the IDs of the
// others. A variant also fails if it has many more errors than the baseline, or than one of its
// alternatives.
func (a *Analyzer) separateFailures(r *Result) (failed []Judgment, others []string) {
	working := a.withValues(r)
	for _, id := range r.Variants {
		v := a.samples[id]
		problem := v.findProblem(r.Metric, cmp.Or(a.samples[r.Baseline], v))
		for _, other := range working {
			if problem == nil && a.groups.loadAxis == "" && other.Variant.IsAdvisable() && !a.differInGuarantees(v, other) {
				problem = v.findProblem(r.Metric, other)
			}
		}
		if problem != nil && problem.Kind != ProblemUnmeasured {
			failed = append(failed, Judgment{Variant: id, Problem: problem})
		} else {
			others = append(others, id)
		}
	}
	return failed, others
}

// checkCandidate returns the judgment of a variant that cannot be compared with any other, or nil.
// A warning is left to the variant's comparisons, unless it has no rival.
func (a *Analyzer) checkCandidate(r *Result, id string, isAlone bool) *Judgment {
	v := a.samples[id]
	switch warning := cmp.Or(checkCensored(r.Metric, v), checkReliable(v)); {
	case v.Trials == 0:
		return &Judgment{Variant: id, Reason: ReasonUnmeasured, Problem: v.ErrorProblem(ProblemUnmeasured)}
	case warning != nil && isAlone:
		return &Judgment{Variant: id, Reason: ReasonNotComparable, Warning: warning}
	case v.Estimate(r.Metric).N < r.MinRepetitions:
		return &Judgment{Variant: id, Reason: ReasonFewRepetitions}
	}
	return nil
}

// compareAll compares some variants of a result with each other. It prefers those with the fewest
// changes from the baseline, so that no change is recommended first that is not known to help.
//
// The comparisons with the baseline are those of the result, which its tables show. The data decide
// which of the others matter, so these have the Šidák correction for all pairs.
func (a *Analyzer) compareAll(r *Result, ids []string) *contest {
	c := a.newContest(r.Baseline, ids)
	changes := func(id string) int {
		return len(ChangedAxes(a.Run, &a.samples[id].Variant, &a.samples[r.Baseline].Variant))
	}
	slices.SortStableFunc(c.ids, func(v, w string) int { return cmp.Compare(changes(v), changes(w)) })

	for _, comparison := range r.Comparisons {
		c.comparisons[pair{comparison.Variant, r.Baseline}] = comparison
	}
	level := math.Pow(a.Confidence, 2/float64(len(ids))) // each of n rows has n-1 of the n(n-1)/2 pairs
	for i, id := range ids {
		for _, other := range ids {
			c.hiddenCosts[pair{id, other}] = a.differInGuarantees(a.samples[id], a.samples[other])
		}
		if id == r.Baseline || i == len(ids)-1 {
			continue
		}
		for _, comparison := range a.compareAt(level, r.Metric, a.samples[id], ids) {
			if _, isKnown := c.comparisons[pair{id, comparison.Variant}]; !isKnown {
				c.comparisons[pair{comparison.Variant, id}] = comparison
			}
		}
	}
	for key, comparison := range c.comparisons {
		if comparison.BestCase != nil {
			c.comparisons[key] = *comparison.BestCase
		}
	}
	return c
}

func (a *Analyzer) differInGuarantees(v, w *Samples) bool {
	return slices.ContainsFunc(slices.Concat(guaranteeAxes, a.Run.Experiment.GuaranteeAxes), func(axis string) bool {
		return differIn(axis, &v.Variant, &w.Variant)
	})
}
