package analysis

import (
	"maps"
	"slices"

	"raftlab/bench/internal/results"
)

// rank orders the effects of single settings and selects the variant to recommend. That is the
// best single setting, unless the combination of all better settings beats it by the margin.
func (s *summarizer) rank(r *Result) {
	margin := s.run.Experiment.Margin
	slices.SortStableFunc(r.Comparisons, orderComparisons)
	hasEffect := func(c Comparison) bool { return c.Fails() || c.Exceeds(margin) }
	if !slices.ContainsFunc(r.Comparisons, hasEffect) && r.MayHideGain() {
		r.Kind = Inconclusive
	}

	i := slices.IndexFunc(r.Comparisons, func(c Comparison) bool { return hasEffect(c) && c.Improves(margin) })
	if i < 0 {
		return
	}
	best := &r.Comparisons[i]
	if combined := s.companion(r.Baseline, results.RoleCombined); combined != nil {
		r.Combined = &s.compare(r.Metric, s.samples[r.Baseline], combined.variant.ID)[0]
		if r.Combined.Improves(margin) && r.Combined.factor() >= best.factor()*(1+margin) {
			best = r.Combined
		}
	}
	r.Best = best.Variant
}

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
// [Summarize] then recommends either the combination or the best single setting.
func UnconfirmedCombinations(run *results.Run) []Combination {
	s := newSummarizer(run)
	var combinations []Combination
	for _, r := range s.evaluateGroups() {
		if r.Kind != Ranking || s.companion(r.Baseline, results.RoleCombined) != nil {
			continue
		}
		if params := s.improvingSettings(&r); len(params) > 1 {
			combinations = append(combinations, Combination{Baseline: r.Baseline, Params: params})
		}
	}
	return combinations
}

// improvingSettings merges the changes that improve on a ranking's baseline. If several of them
// change the same setting, the one with the largest effect wins.
func (s *summarizer) improvingSettings(r *Result) map[string]string {
	margin := s.run.Experiment.Margin
	baseline := s.samples[r.Baseline].variant
	merged := map[string]string{}
	alreadySet := func(name string) bool { return merged[name] != "" }
	for _, c := range r.Comparisons { // the largest effect comes first
		if !c.Improves(margin) || !c.Exceeds(margin) {
			continue
		}
		changed := maps.Clone(s.samples[c.Variant].variant.Params)
		maps.DeleteFunc(changed, func(name, value string) bool { return baseline.Config[name] == value })
		if !slices.ContainsFunc(slices.Collect(maps.Keys(changed)), alreadySet) {
			maps.Copy(merged, changed)
		}
	}
	return merged
}
