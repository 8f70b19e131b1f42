package search

import (
	"context"
	"math"
	"slices"

	"raftlab/bench/internal/stats"
)

// confirm compares the best configuration with the starting point on fresh clusters, and reaches
// the verdict. There is only one such comparison, so its interval is free of selection bias. A
// candidate that fails is replaced with the next one while there is time. The first candidate is
// confirmed even if the search has run late, since all of its time would otherwise be wasted.
func (s *search) confirm(ctx context.Context) error {
	s.budget.isConfirming = true
	for first := true; ; first = false {
		candidate := s.challenger()
		if candidate == nil {
			s.propose(s.start)
			s.result.Verdict = NothingBetter
			return nil
		}
		if len(s.model.observations) > 0 {
			s.propose(candidate)
		}
		if !first && s.budget.remaining() < s.budget.minConfirmation() {
			return nil
		}
		gain, ok, err := s.compare(ctx, candidate)
		if err != nil {
			s.propose(s.incumbent())
			return err
		}
		if ok {
			s.conclude(gain)
			return nil
		}
	}
}

// challenger returns the best configuration other than the starting point, or nil if all failed.
func (s *search) challenger() Config {
	ranking := s.ranking()
	if len(ranking) == 0 && s.region.allows(s.model.center) {
		ranking = []Config{s.model.center}
	}
	if i := slices.IndexFunc(ranking, func(c Config) bool { return c.distance() > 0 }); i >= 0 {
		return ranking[i]
	}
	return nil
}

// compare spends the rest of the budget on pairs of clusters, but measures at least the minPairs
// that an interval needs. It returns the candidate's gain with the interval of a paired t-test. The
// clusters of a pair are adjacent in their stage, in random order, which cancels drift even if the
// measurer cannot interleave them. It returns false if the candidate failed.
func (s *search) compare(ctx context.Context, candidate Config) (gain stats.Estimate, ok bool, err error) {
	b := &s.budget
	pairs := max(minPairs, min(maxPairs, b.affordable(b.remaining(), b.measurement())/2))
	perStage := b.MaxClusters / 2
	var ratios []float64
	for stages := (pairs + perStage - 1) / perStage; stages > 0; stages-- {
		n := (pairs + stages - 1) / stages
		var configs []Config
		for range n {
			if s.random.IntN(2) == 0 {
				configs = append(configs, candidate, s.start)
			} else {
				configs = append(configs, s.start, candidate)
			}
		}
		measurements, err := s.measure(ctx, Confirm, configs, b.spread(b.remaining(), 2*pairs))
		if err != nil || !s.region.allows(candidate) {
			return stats.Estimate{}, false, err
		}
		for i := 0; i < len(configs); i += 2 {
			difference := measurements[i].Score - measurements[i+1].Score
			if configs[i].distance() == 0 {
				difference = -difference
			}
			ratios = append(ratios, math.Exp(difference))
		}
		pairs -= n
	}
	return stats.PairedRatio(ratios, slices.Repeat([]float64{1}, len(ratios)), stats.Confidence), true, nil
}

// conclude reaches the verdict from the confirmed gain of the candidate. If the search itself
// preferred the starting point, a barely significant gain is more likely chance than real, so the
// whole interval must then lie above changePenalty.
func (s *search) conclude(gain stats.Estimate) {
	s.result.Gain = gain
	threshold := 1.0
	if s.incumbent().distance() == 0 {
		threshold = math.Exp(changePenalty)
	}
	if gain.HasInterval() && gain.Lo > threshold {
		s.result.Verdict = Improved
		s.result.Advice = s.result.Candidate
		s.result.Doubtful = s.doubtful(s.result.Advice)
		return
	}
	s.result.Verdict = NothingBetter
	// The interval bounds only the candidate. The bound for all other configurations comes from the
	// model, which says nothing about the starting point once the center has left it.
	if gain.HasInterval() && s.model.center.distance() == 0 {
		s.result.MaxGain = max(gain.Hi, s.maxGain())
	}
}
