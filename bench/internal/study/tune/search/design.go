package search

import (
	"cmp"
	"math"
	"slices"
)

// Thresholds are differences of scores, so that 0.02 is about 2%.
const (
	// changePenalty is what a change must gain to be worth advising. The search maximizes the score
	// minus this penalty for each change, which favors the smallest set of changes.
	changePenalty = 0.02
	// clearGain is the gain above which a change is kept without trying to prune it. It is far above
	// changePenalty because the model overrates a change that helps only in some mixes.
	clearGain = 0.1
	// largeLoss is the loss beyond which a change is left out of the mixes. Smaller losers stay,
	// because they may gain in combination.
	largeLoss = 0.17
	// largeGain is the gain beyond which a configuration may have a different bottleneck than the
	// center, so that the screening around the center no longer applies.
	largeGain = 0.22
)

// merit returns the score of a configuration for the given values of the model's terms, less a
// penalty for each change from the starting point.
func (s *search) merit(c Config, values []float64, penalty float64) float64 {
	return s.model.score(c, values) - penalty*float64(c.distance())
}

// ascend returns the path of a steepest ascent of the merit. It begins with from and ends with a
// local maximum.
func (s *search) ascend(from Config, values []float64, penalty float64) []Config {
	moves := slices.Clone(s.moves)
	for _, change := range s.model.center.changesFrom(from) {
		moves = append(moves, move{change})
	}
	for _, p := range s.model.pairs {
		moves = append(moves, move{p[0], p[1]}, move{{Setting: p[0].Setting}, {Setting: p[1].Setting}})
	}
	path := []Config{from}
	merit := s.merit(from, values, penalty)
	next := make(Config, len(from))
	for {
		var best Config
		for _, m := range moves {
			copy(next, path[len(path)-1])
			for _, change := range m {
				next[change.Setting] = change.Value
			}
			if nextMerit := s.merit(next, values, penalty); nextMerit > merit && s.region.allows(next) {
				merit = nextMerit
				best = slices.Clone(next)
			}
		}
		if best == nil {
			return path
		}
		path = append(path, best)
	}
}

// optimum returns the end of an ascent.
func (s *search) optimum(from Config, values []float64, penalty float64) Config {
	path := s.ascend(from, values, penalty)
	return path[len(path)-1]
}

// ranking returns the configurations that the model has observed and that have not failed, by
// descending merit.
func (s *search) ranking() []Config {
	var configs []Config
	merits := map[string]float64{}
	for _, o := range s.model.observations {
		key := o.config.key()
		if _, seen := merits[key]; !seen && s.region.allows(o.config) {
			merits[key] = s.merit(o.config, s.model.mean, changePenalty)
			configs = append(configs, o.config)
		}
	}
	slices.SortStableFunc(configs, func(a, b Config) int { return cmp.Compare(merits[b.key()], merits[a.key()]) })
	return configs
}

// incumbent returns the best configuration that has been measured.
func (s *search) incumbent() Config {
	if ranking := s.ranking(); len(ranking) > 0 {
		return ranking[0]
	}
	return s.start
}

// surprises returns the configuration with the highest score among those that were measured only
// once, if it beat the incumbent. The model may have mistaken an interaction in it for noise.
func (s *search) surprises(incumbent Config) []Config {
	var best []Config
	highest := s.model.score(incumbent, s.model.mean)
	for _, o := range s.model.observations {
		_, repeated := s.model.misfitTerms[o.config.key()]
		if score := o.score - s.model.mean[o.stage]; score > highest && !repeated && s.region.allows(o.config) {
			highest = score
			best = []Config{o.config}
		}
	}
	return best
}

// climbDesign combines the winners of a screening, adding one at a time, so that two winners that
// are harmful together don't hide the others. It returns nil unless they promise a large gain.
func (s *search) climbDesign(size int) []Config {
	center := s.model.center
	if !s.region.allows(center) {
		return nil
	}
	path := s.ascend(center, s.model.mean, changePenalty)
	if gain, _ := s.model.gain(path[len(path)-1], center); gain < largeGain {
		return nil
	}
	path = path[:min(len(path), size/2)]
	return slices.Concat(path, path)
}

// mixDesign returns a random factorial design (Satterthwaite, "Random Balance Experimentation",
// 1959) around the incumbent. Each setting that has alternatives without a large loss takes one of
// them in half of the configurations.
func (s *search) mixDesign(size int) []Config {
	incumbent := s.incumbent()
	survivors := make([][]Change, len(incumbent))
	for _, change := range s.region.alternatives(incumbent) {
		if gain, deviation := s.model.gain(incumbent.with(change), incumbent); gain+2*deviation > -largeLoss {
			survivors[change.Setting] = append(survivors[change.Setting], change)
		}
	}
	configs := append([]Config{incumbent}, s.surprises(incumbent)...)
	for len(configs) < size {
		mix := incumbent
		for _, setting := range s.random.Perm(len(mix)) {
			changes := survivors[setting]
			if len(changes) == 0 || s.random.IntN(2) == 0 {
				continue
			}
			if next := mix.with(changes[s.random.IntN(len(changes))]); s.region.allows(next) {
				mix = next
			}
		}
		configs = append(configs, mix)
	}
	return configs
}

// raceDesign returns the favorites: the incumbent, the optimum of the model, and the optima of
// draws from its posterior distribution (Thompson sampling, as in Baptista and Poloczek, "Bayesian
// Optimization of Combinatorial Structures", 2018).
func (s *search) raceDesign(size int) []Config {
	incumbent := s.incumbent()
	configs := []Config{incumbent, s.optimum(incumbent, s.model.mean, changePenalty)}
	configs = append(configs, s.surprises(incumbent)...)
	for len(configs) < size {
		configs = append(configs, s.optimum(incumbent, s.model.draw(s.random), changePenalty))
	}
	return configs
}

// pruneDesign is a step of backward elimination. It returns the incumbent, the optimum of the model,
// and the incumbent without random subsets of the changes that are not clearly needed. If all of
// them are needed, it returns another race.
func (s *search) pruneDesign(size int) []Config {
	incumbent := s.incumbent()
	var reverts []Change
	for _, change := range incumbent.changesFrom(s.start) {
		revert := Change{Setting: change.Setting}
		if loss, deviation := s.model.gain(incumbent, incumbent.with(revert)); loss-3*deviation < clearGain {
			reverts = append(reverts, revert)
		}
	}
	if len(reverts) == 0 {
		return s.raceDesign(size)
	}
	configs := []Config{incumbent, s.optimum(incumbent, s.model.mean, changePenalty)}
	for len(configs) < size {
		pruned := incumbent
		for _, i := range s.random.Perm(len(reverts)) {
			if next := pruned.with(reverts[i]); s.random.IntN(2) == 0 && s.region.allows(next) {
				pruned = next
			}
		}
		configs = append(configs, pruned)
	}
	return configs
}

// maxGain returns the 95th percentile of the posterior distribution of the largest gain over the
// starting point, as a ratio. It covers only the configurations that were measured, because the
// model knows nothing about an interaction between changes that never ran together.
func (s *search) maxGain() float64 {
	const draws = 100
	measured := s.ranking()
	gains := make([]float64, draws)
	for i := range gains {
		values := s.model.draw(s.random)
		for _, c := range measured {
			gains[i] = max(gains[i], s.model.score(c, values)-s.model.score(s.start, values))
		}
	}
	slices.Sort(gains)
	return math.Exp(gains[draws*95/100])
}

// doubtful returns the changes of a confirmed configuration that the search has not shown to help.
// The margin is wide, because the search has kept the changes that noise favored. They cannot
// simply be dropped: of several changes that relieve the same bottleneck, each seems needless.
func (s *search) doubtful(c Config) []Change {
	if c.distance() == 1 { // the confirmation has measured this change by itself
		return nil
	}
	return slices.DeleteFunc(c.changesFrom(s.start), func(change Change) bool {
		if len(s.model.observations) == 0 {
			return false
		}
		loss, deviation := s.model.gain(c, c.with(Change{Setting: change.Setting}))
		return loss > 3*deviation
	})
}
