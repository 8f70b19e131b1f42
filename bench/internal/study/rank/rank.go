// Package rank is the study of an experiment that changes one setting at a time. It orders the
// settings by their effect, and confirms that those that help also help together.
package rank

import (
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/compare"
)

// The kinds of a ranking's summary and results. The comparisons of such a result are in the order
// of their effects.
const (
	Kind       analysis.ExperimentKind = "ranking"
	ResultKind analysis.ResultKind     = "ranking"
)

// Study ranks the settings of an experiment.
type Study struct{ compare.Study }

// Summarize implements [study.Study].
func (Study) Summarize(a *analysis.Analyzer) analysis.Summary {
	summary := a.SummarizeBy(judge(a))
	summary.Kind = compare.Classify(a.Run, summary.Results)
	comparesBuilds := analysis.Varies(a.Run.MeasuredVariants(), results.ServerBinKey)
	if summary.Kind != compare.Downtime && !comparesBuilds {
		summary.Kind = Kind
	}
	return summary
}

// judge returns the function that concludes a result. There is nothing to rank if the baseline did
// not work, or if the result compares builds. A warning about one setting says nothing about the
// others.
func judge(a *analysis.Analyzer) func(*analysis.Result) {
	return a.IfExercised(func(r *analysis.Result) {
		if a.Samples(r.Baseline).Variant.Baseline && !a.VariesIn(r, results.ServerBinKey) {
			rank(a, r)
		} else {
			a.ChooseAmongValid(r)
		}
	})
}

// rank orders the effects of single settings and selects the variant to recommend. That is the
// best single setting, unless the combination of all better settings beats it by the margin.
func rank(a *analysis.Analyzer, r *analysis.Result) {
	margin := a.Run.Experiment.Margin
	r.Kind = ResultKind
	r.SortComparisons()
	hasEffect := func(c analysis.Comparison) bool { return c.Fails() || c.Exceeds(margin) }
	if !slices.ContainsFunc(r.Comparisons, hasEffect) && r.IsUndecided(margin) {
		r.Kind = analysis.Inconclusive
	}

	i := slices.IndexFunc(r.Comparisons, func(c analysis.Comparison) bool { return hasEffect(c) && c.Improves(margin) })
	if i < 0 {
		return
	}
	best := &r.Comparisons[i]
	if combined := a.Companion(r.Baseline, results.RoleCombined); combined != nil {
		r.Combined = &a.Compare(r.Metric, a.Samples(r.Baseline), combined.Variant.ID)[0]
		if r.Combined.Improves(margin) && r.Combined.Factor() >= best.Factor()*(1+margin) {
			best = r.Combined
		}
	}
	r.Best = best.Variant
}
