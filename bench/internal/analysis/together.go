package analysis

import (
	"maps"
	"slices"

	"raftlab/bench/internal/results"
)

// Combination is a set of settings that a ranking would advise. Two settings that are better alone can be worse
// together, so the set has to be measured beside its baseline before it is advised.
type Combination struct {
	Baseline string            // ID of the variant without these changes
	Params   map[string]string // settings to change, at least two
}

// UnconfirmedCombinations returns the sets of settings that the blocks so far would advise and that nobody has measured
// together. To confirm one, measure a variant with [results.RoleCombined], these Params and Against = Baseline
// in further blocks, each time with the baseline. [Summarize] then advises the set, or the best setting alone.
func UnconfirmedCombinations(run *results.Run) []Combination {
	s := newSummarizer(run)
	var sets []Combination
	for _, a := range s.answers() {
		if a.Kind != Ranking || s.beside(a.Baseline, results.RoleCombined) != nil {
			continue
		}
		baseline := s.samples[a.Baseline].variant
		set := Combination{Baseline: a.Baseline, Params: map[string]string{}}
		for _, e := range a.Comparisons { // the largest first
			changed := maps.Clone(s.samples[e.Variant].variant.Params)
			maps.DeleteFunc(changed, func(key, value string) bool { return baseline.Config[key] == value })
			another := func(key string) bool { return set.Params[key] != "" }
			advisable := e.improves(run.Experiment.Margin) && e.matters(run.Experiment.Margin)
			if advisable && !slices.ContainsFunc(slices.Collect(maps.Keys(changed)), another) {
				maps.Copy(set.Params, changed)
			}
		}
		if len(set.Params) > 1 {
			sets = append(sets, set)
		}
	}
	return sets
}

// beside returns the variant with a role that was measured beside a baseline, such as its A/A arm; nil if there is none.
func (s *summarizer) beside(baseline, role string) *blockFigures {
	for _, b := range s.samples {
		if b.variant.Role == role && b.variant.BaselineID == baseline {
			return b
		}
	}
	return nil
}
