package search

import (
	"cmp"
	"math"
	"slices"

	"gonum.org/v1/gonum/mat"
)

const (
	// maxNewPairs is the number of pairs that one update may add to a model.
	maxNewPairs = 4
	// shortlistedPairs is the number of pairs whose Bayes factor is computed in each step.
	shortlistedPairs = 16
)

// update fits the model to its observations. It removes pairs that the observations no longer
// support, and adds others by forward selection.
func (m *model) update(space Space) {
	m.fit(space)
	var supported []pair
	for i, p := range m.pairs {
		term := m.firstPair + i
		if math.Abs(m.mean[term]) > 1.5*math.Sqrt(m.covariance.At(term, term)) {
			supported = append(supported, p)
		}
	}
	if len(supported) < len(m.pairs) {
		m.pairs = supported
		m.fit(space)
	}
	candidates := m.candidatePairs()
	for range maxNewPairs {
		p, ok := m.nextPair(candidates)
		if !ok {
			return
		}
		m.pairs = append(m.pairs, p)
		m.fit(space)
	}
}

// A candidatePair is a pair that occurs in the observations.
type candidatePair struct {
	pair pair
	// observations holds the indexes of those that contain the pair, and weight their total weight.
	observations []int
	weight       float64
	// residual is the weighted sum of their residuals.
	residual float64
}

// candidatePairs returns all pairs of changes that were measured together.
func (m *model) candidatePairs() []*candidatePair {
	var candidates []*candidatePair
	byPair := map[pair]*candidatePair{}
	for i, o := range m.observations {
		changes := o.config.changesFrom(m.center)
		for j, second := range changes {
			for _, first := range changes[:j] {
				p := pair{first, second}
				candidate := byPair[p]
				if candidate == nil {
					candidate = &candidatePair{pair: p}
					byPair[p] = candidate
					candidates = append(candidates, candidate)
				}
				candidate.observations = append(candidate.observations, i)
				candidate.weight += o.weight
			}
		}
	}
	return candidates
}

// nextPair returns the pair that raises the marginal likelihood most, if it raises it enough to
// outweigh the prior odds that only about two of all candidates interact.
func (m *model) nextPair(candidates []*candidatePair) (best pair, ok bool) {
	residuals := make([]float64, len(m.observations))
	for i, o := range m.observations {
		residuals[i] = o.weight * m.residual(i)
	}
	for _, c := range candidates {
		c.residual = sum(residuals, c.observations)
	}
	slices.SortFunc(candidates, func(a, b *candidatePair) int {
		return cmp.Compare(b.residual*b.residual/b.weight, a.residual*a.residual/a.weight)
	})
	threshold := math.Log(1 + float64(len(candidates))/2)
	for _, c := range candidates[:min(len(candidates), shortlistedPairs)] {
		if evidence := m.logBayesFactor(c); evidence > threshold && !slices.Contains(m.pairs, c.pair) {
			threshold = evidence
			best = c.pair
			ok = true
		}
	}
	return best, ok
}

// logBayesFactor returns the evidence for adding a pair to the model. It is computed from the
// sparsity and quality factors of Tipping and Faul (AISTATS 2003).
func (m *model) logBayesFactor(c *candidatePair) float64 {
	overlaps := make([]float64, len(m.mean))
	for _, i := range c.observations {
		for _, term := range m.rows[i] {
			overlaps[term] += m.observations[i].weight / m.noise
		}
	}
	overlap := mat.NewVecDense(len(overlaps), overlaps)
	sparsity := c.weight/m.noise - mat.Inner(overlap, &m.covariance, overlap)
	quality := c.residual / m.noise
	const variance = largeScale * largeScale
	return (quality*quality/(sparsity+1/variance) - math.Log1p(variance*sparsity)) / 2
}
