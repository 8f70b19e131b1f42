package judge

import (
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// Across compares a variant of the second run with one of the first, by the metric of the first, as if one run had
// measured both. ids identify them in their runs. The intervals of the given number of such comparisons hold
// simultaneously. They do not cover a change in the speed of the machine, so the trials must not depend on that.
func Across(runs [2]*results.Run, ids [2]string, comparisons int) answer.Comparison {
	merged := results.Run{Experiment: runs[0].Experiment, Complete: true}
	merged.Experiment.Axes = nil
	group := *runs[0].Design.GroupOf(ids[0]) // for its goal
	group.Baseline, group.Variants, group.Control, group.Pairs = results.VariantID(0), nil, nil, nil
	for i, run := range runs {
		v := *run.Variant(ids[i])
		v.ID = results.VariantID(i)
		merged.Variants = append(merged.Variants, v)
		group.Variants = append(group.Variants, v.ID)
		for _, t := range run.AttemptsOf(ids[i], results.TrialMeasured) {
			trial := *t
			trial.Variant = v.ID
			merged.Trials = append(merged.Trials, trial)
		}
	}
	merged.Design.Groups = append(merged.Design.Groups, group)
	a := analysis.New(&merged)
	confidence := stats.PerComparisonConfidence(stats.Confidence, comparisons)
	return a.Compare(a.PrimaryMetric(&group), confidence, group.Baseline, group.Variants[1])[0]
}
