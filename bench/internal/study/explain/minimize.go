package explain

import (
	"context"
	"maps"
	"slices"

	"raftlab/bench/internal/experiment"
)

// minimizeAll replaces each promising attempt with its minimum, and lists each of those once.
func (s *screening) minimizeAll(ctx context.Context, promising []attempt) ([]attempt, error) {
	var minimal []attempt
	for _, a := range promising {
		a, err := s.minimize(ctx, a)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(minimal, func(other attempt) bool { return maps.Equal(other.params, a.params) }) {
			minimal = append(minimal, a)
		}
	}
	return minimal, nil
}

// minimize returns the fewest and smallest changes that are as good as a promising attempt. It
// drops each part in turn, or else reduces it to the smallest step that keeps the gain. A part stays
// only if its own gain matters, so several small gains are all given up.
func (s *screening) minimize(ctx context.Context, best attempt) (attempt, error) {
	for i := range slices.Backward(best.parts) { // dropping a part moves only those that are done
		before, after := best.parts[:i], best.parts[i+1:]
		var candidates [][]experiment.Change
		if best.isCombination() {
			candidates = append(candidates, slices.Concat(before, after))
		}
		for _, step := range s.load.Matrix.StepsToward(best.parts[i]) {
			candidates = append(candidates, slices.Concat(before, []experiment.Change{step}, after))
		}
		for _, parts := range candidates {
			if !s.predictor.mayRival(experiment.Combine(parts), best.speedup) {
				continue
			}
			smaller, err := s.tryParts(ctx, parts)
			if err != nil {
				return best, err
			}
			if smaller.isAsGoodAs(best) {
				best = smaller
				break
			}
		}
	}
	return best, nil
}

// isAsGoodAs reports whether a is promising, and another attempt would not be if a were the baseline.
func (a attempt) isAsGoodAs(other attempt) bool {
	return a.isPromising() && a.speedup*minSpeedup >= other.speedup && a.tailSpeedup*minTailSpeedup >= other.tailSpeedup
}

// tryParts makes one or more changes at once. It reuses the result of an earlier trial of the same values.
func (s *screening) tryParts(ctx context.Context, parts []experiment.Change) (attempt, error) {
	change := experiment.Combine(parts)
	m, ids := s.matrix.WithChanges([]experiment.Change{change})
	if ids[0] == "" {
		return attempt{Change: change, parts: parts}, nil
	}
	var a attempt
	isSame := func(other attempt) bool { return maps.Equal(other.params, m.Variant(ids[0]).Params) }
	if i := slices.IndexFunc(s.tried, isSame); i >= 0 {
		a = s.tried[i]
	} else {
		attempts, err := s.try(ctx, parts)
		if err != nil {
			return a, err
		}
		a = attempts[0]
	}
	a.Change = change
	a.parts = parts
	return a, nil
}
