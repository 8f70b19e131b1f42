package search

import (
	"math"
	"math/rand/v2"
	"slices"

	"gonum.org/v1/gonum/blas"
	"gonum.org/v1/gonum/blas/blas64"
	"gonum.org/v1/gonum/mat"
)

// The priors of the model. Scales are differences of scores, so that 0.03 is about 3%.
const (
	// effectScale is the scale of the effect of a change or a pair. Most settings do little.
	effectScale = 0.03
	// misfitScale is the scale of what the changes and pairs of a configuration don't explain.
	misfitScale = 0.01
	// largeScale is the standard deviation of an effect that is not small.
	largeScale = 0.3
	// stageScale is so large that the level of a stage is in effect unconstrained.
	stageScale = 10
	// tailDegrees is the degrees of freedom of the t priors. Heavy tails leave large effects intact.
	tailDegrees = 2
	// noiseScale is a guess of the noise of an observation, and is worth noiseDegrees observations.
	noiseScale   = 0.05
	noiseDegrees = 2
	// distrust is the standard deviation that an observation gains for each unit of score by which
	// its base is below the incumbent.
	distrust = 0.2
	// fitIterations is the number of updates of the variances in a fit.
	fitIterations = 5
)

// An observation is the score of one cluster.
type observation struct {
	config Config
	score  float64
	// stage numbers the stages of a model from 0.
	stage int
	// base is the configuration around which the stage was designed.
	base Config
	// length is the time of the measurement, relative to the usual one.
	length float64
	// weight is the inverse of the variance, relative to that of the other observations.
	weight float64
}

// A pair is two changes whose effects do not add up.
type pair [2]Change

// A model is a Bayesian linear regression of scores around a center. A score is the sum of the
// level of its stage, an effect for each change from the center, an effect for each of a few pairs,
// and noise. A configuration that was measured more than once also has a misfit term, so that
// enough direct measurements overrule the rest of the model.
//
// The effects have t priors, fitted as scale mixtures of normal distributions (Tipping, "Sparse
// Bayesian Learning and the Relevance Vector Machine", 2001). The model only chooses what to
// measure and to confirm. No reported gain comes from it.
type model struct {
	center       Config
	observations []observation
	pairs        []pair

	// The terms are numbered: stages first, then changes, misfits and pairs.
	changeTerms [][]int
	misfitTerms map[string]int
	firstPair   int
	// rows holds the terms of each observation.
	rows [][]int

	// noise is the variance of an observation of weight 1.
	noise float64
	// mean and covariance describe the posterior distribution of the terms. precision is the
	// Cholesky factorization of the inverse of covariance.
	mean       []float64
	covariance mat.SymDense
	precision  mat.Cholesky
}

// fit estimates all terms, given the pairs. There must be at least one observation.
func (m *model) fit(space Space) {
	scales, variances := m.numberTerms(space)
	n := len(scales)
	gram := make([]float64, n*n)
	moments := make([]float64, n)
	m.rows = m.rows[:0]
	for _, o := range m.observations {
		row := append(m.terms(o.config), o.stage)
		m.rows = append(m.rows, row)
		for _, i := range row {
			moments[i] += o.weight * o.score
			for _, j := range row {
				gram[i*n+j] += o.weight
			}
		}
	}

	m.noise = noiseScale * noiseScale
	m.mean = make([]float64, n)
	m.covariance.Reset()
	m.precision.Reset()
	for range fitIterations {
		m.solve(gram, moments, variances)
		degrees := float64(len(m.observations))
		for i, scale := range scales {
			uncertainty := m.covariance.At(i, i)
			degrees -= 1 - uncertainty/variances[i]
			if scale != stageScale {
				variances[i] = (tailDegrees*scale*scale + m.mean[i]*m.mean[i] + uncertainty) / (tailDegrees + 1)
			}
		}
		squares := noiseDegrees * noiseScale * noiseScale
		for i, o := range m.observations {
			residual := m.residual(i)
			squares += o.weight * residual * residual
		}
		m.noise = squares / (noiseDegrees + degrees)
	}
	m.solve(gram, moments, variances)
}

// discount lowers the weight of stages that were designed around a configuration far below the
// incumbent. What a change did there says less about what it does now, because the bottleneck may
// have moved. It needs a fitted model, and takes effect with the next fit.
func (m *model) discount(incumbent Config) {
	best := m.score(incumbent, m.mean)
	for i := range m.observations {
		o := &m.observations[i]
		doubt := distrust * max(0, best-m.score(o.base, m.mean))
		o.weight = 1 / (1/o.length + doubt*doubt/m.noise)
	}
}

// numberTerms numbers the terms, and returns the scale of the prior and the initial variance of
// each. Effects start wide, so that a large effect is not mistaken for noise.
func (m *model) numberTerms(space Space) (scales, variances []float64) {
	add := func(scale, initial float64) int {
		scales = append(scales, scale)
		variances = append(variances, initial*initial)
		return len(scales) - 1
	}
	for range m.stages() {
		add(stageScale, stageScale)
	}
	m.changeTerms = make([][]int, len(space.Settings))
	for i, setting := range space.Settings {
		m.changeTerms[i] = make([]int, len(setting.Values))
	}
	for _, change := range space.alternatives(m.center) {
		m.changeTerms[change.Setting][change.Value] = add(effectScale, largeScale)
	}
	m.misfitTerms = map[string]int{}
	counts := map[string]int{}
	for _, o := range m.observations {
		key := o.config.key()
		counts[key]++
		if counts[key] == 2 {
			m.misfitTerms[key] = add(misfitScale, effectScale)
		}
	}
	m.firstPair = len(scales)
	for range m.pairs {
		add(effectScale, largeScale)
	}
	return scales, variances
}

// solve computes the posterior distribution for normal priors with the given variances.
func (m *model) solve(gram, moments, variances []float64) {
	n := len(variances)
	precision := mat.NewSymDense(n, slices.Clone(gram))
	for i, variance := range variances {
		precision.SetSym(i, i, precision.At(i, i)+m.noise/variance)
	}
	precision.ScaleSym(1/m.noise, precision)
	if !m.precision.Factorize(precision) {
		panic("tune: a Gram matrix plus a positive diagonal is not positive definite")
	}
	// The only possible error is a warning about the condition number, which the priors bound.
	_ = m.precision.InverseTo(&m.covariance)
	mean := mat.NewVecDense(n, m.mean)
	mean.MulVec(&m.covariance, mat.NewVecDense(n, moments))
	mean.ScaleVec(1/m.noise, mean)
}

// stages returns the number of stages that have observations.
func (m *model) stages() int {
	if len(m.observations) == 0 {
		return 0
	}
	return m.observations[len(m.observations)-1].stage + 1
}

// terms returns the terms whose sum is the score of a configuration, apart from its stage.
func (m *model) terms(c Config) []int {
	return m.appendTerms(nil, c)
}

func (m *model) appendTerms(terms []int, c Config) []int {
	for setting, value := range c {
		if value != m.center[setting] {
			terms = append(terms, m.changeTerms[setting][value])
		}
	}
	for i, p := range m.pairs {
		if c.has(p[0], p[1]) {
			terms = append(terms, m.firstPair+i)
		}
	}
	if term, ok := m.misfitTerms[c.key()]; ok {
		terms = append(terms, term)
	}
	return terms
}

// score returns the score of a configuration if the terms have the given values.
func (m *model) score(c Config, values []float64) float64 {
	var buffer [32]int
	return sum(values, m.appendTerms(buffer[:0], c))
}

// residual returns the part of an observation that the model does not explain.
func (m *model) residual(i int) float64 {
	return m.observations[i].score - sum(m.mean, m.rows[i])
}

// gain returns the posterior mean and standard deviation of the score of c minus that of base.
func (m *model) gain(c, base Config) (mean, deviation float64) {
	plus := m.terms(c)
	minus := m.terms(base)
	variance := m.covarianceOf(plus, plus) + m.covarianceOf(minus, minus) - 2*m.covarianceOf(plus, minus)
	return sum(m.mean, plus) - sum(m.mean, minus), math.Sqrt(max(variance, 0))
}

// covarianceOf returns the posterior covariance of two sums of terms.
func (m *model) covarianceOf(a, b []int) float64 {
	total := 0.0
	for _, i := range a {
		for _, j := range b {
			total += m.covariance.At(i, j)
		}
	}
	return total
}

// draw returns values for all terms from their posterior distribution.
func (m *model) draw(random *rand.Rand) []float64 {
	values := make([]float64, len(m.mean))
	for i := range values {
		values[i] = random.NormFloat64()
	}
	var upper mat.TriDense
	m.precision.UTo(&upper)
	blas64.Trsv(blas.NoTrans, upper.RawTriangular(), blas64.Vector{N: len(values), Inc: 1, Data: values})
	for i := range values {
		values[i] += m.mean[i]
	}
	return values
}

func sum(values []float64, terms []int) float64 {
	total := 0.0
	for _, term := range terms {
		total += values[term]
	}
	return total
}
