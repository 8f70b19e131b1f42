package rank

import (
	"maps"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
)

// Combination is a set of settings that each improve on the baseline of a ranking. Settings can
// interact, so that two improvements are a loss together. A combination is therefore recommended
// only after it has been measured.
type Combination struct {
	Baseline string            // ID of the variant without these changes
	Params   map[string]string // the settings to change; at least two
}

// UnconfirmedCombinations returns the combinations that the repetitions so far suggest and that
// have not been measured yet.
//
// To confirm one, add a variant with [results.RoleCombined], the combination's Params, and its
// Baseline as BaselineID. Measure that variant and the baseline in additional repetitions.
// [Study.Summarize] then recommends either the combination or the best single setting.
func UnconfirmedCombinations(run *results.Run) []Combination {
	a := analysis.New(run)
	var combinations []Combination
	for _, r := range a.Results(judge(a)) {
		if r.Kind != ResultKind || a.Companion(r.Baseline, results.RoleCombined) != nil {
			continue
		}
		if params := improvingSettings(a, &r); len(params) > 1 {
			combinations = append(combinations, Combination{Baseline: r.Baseline, Params: params})
		}
	}
	return combinations
}

// improvingSettings merges the changes that improve on a ranking's baseline. If several of them
// change the same setting, the one with the largest effect wins.
func improvingSettings(a *analysis.Analyzer, r *analysis.Result) map[string]string {
	margin := a.Run.Experiment.Margin
	baseline := &a.Samples(r.Baseline).Variant
	merged := map[string]string{}
	alreadySet := func(name string) bool { return merged[name] != "" }
	for _, c := range r.Comparisons { // the largest effect comes first
		if !c.Improves(margin) || !c.Exceeds(margin) {
			continue
		}
		changed := maps.Clone(a.Samples(c.Variant).Variant.Params)
		maps.DeleteFunc(changed, func(name, value string) bool { return baseline.Setting(name) == value })
		if !slices.ContainsFunc(slices.Collect(maps.Keys(changed)), alreadySet) {
			maps.Copy(merged, changed)
		}
	}
	return merged
}
