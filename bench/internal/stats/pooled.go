package stats

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/mat"
)

const (
	// MinPooledRepetitions is the smallest number of repetitions for which [PooledRatios] computes
	// confidence intervals. It is lower than MinRepetitions, because all variants contribute to one
	// estimate of the noise.
	MinPooledRepetitions = 2

	// minResidualDF is the fewest residual degrees of freedom that give a usable interval.
	minResidualDF = 2

	// maxStartStdDev is the standard deviation between fresh clusters of one variant, on the log
	// scale, above which one variance for all variants is no longer trusted.
	maxStartStdDev = 0.05
)

// IsLargeEffect reports whether a throughput ratio is so far from 1 that it needs little precision,
// and that its noise may differ from that of the other variants.
func IsLargeEffect(ratio float64) bool { return ratio < 0.7 || ratio > 1.5 }

// Slice is one time slice of a trial.
type Slice struct {
	Operations float64
	Seconds    float64
}

// SliceRates returns the throughput of each of several interleaved trials, and the variance of its
// logarithm. Each trial must have at least two slices and at least one operation.
//
// The throughput is all operations over all time, so a variant's own stalls count in full. Its
// variance is that of a ratio estimator (Cochran, "Sampling Techniques", chapter 6), shrunk toward
// the typical variance of a slice so that no trial looks precise by chance.
func SliceRates(trials [][]Slice) (rates, logVariances []float64) {
	const priorDF = 10

	sumSquares := make([]float64, len(trials)) // of residuals, relative to a mean slice
	var pooledSquares, pooledDF float64
	for i, trial := range trials {
		var total Slice
		for _, s := range trial {
			total.Operations += s.Operations
			total.Seconds += s.Seconds
		}
		rate := total.Operations / total.Seconds
		rates = append(rates, rate)

		n := float64(len(trial))
		for _, s := range trial {
			residual := (s.Operations - rate*s.Seconds) / (total.Operations / n)
			sumSquares[i] += residual * residual
		}
		pooledSquares += sumSquares[i]
		pooledDF += n - 1
	}

	prior := varianceEstimate{variance: pooledSquares / pooledDF, df: priorDF}
	for i, trial := range trials {
		n := float64(len(trial))
		own := varianceEstimate{variance: sumSquares[i] / (n - 1), df: n - 1}
		logVariances = append(logVariances, own.pool(prior).variance/n)
	}
	return rates, logVariances
}

// Observation is the result of one trial. Trials are the unit of all intervals: slices of one
// cluster are not independent of each other, so they only determine the trial's weight.
type Observation struct {
	// Variant identifies the variant. 0 is the baseline, which may occur more than once in a block.
	Variant int
	// Block identifies the trials that were interleaved, and so shared the machine's speed.
	Block int
	// Value is the trial's throughput. It must be positive.
	Value float64
	// LogVariance is the variance of log(Value) according to the trial's slices.
	LogVariance float64
}

// PooledRatios estimates the ratio of each variant in compared to the baseline, with simultaneous
// confidence intervals (Šidák correction). Observations of other variants still contribute to the
// estimates of the machine's speed and noise. An estimate has no interval if its variant or the
// baseline has fewer than [MinPooledRepetitions] blocks, or if there are too few observations.
//
// The method is a random-effects meta-regression of log throughput on variants and blocks. The
// variance between fresh clusters is estimated as by Paule and Mandel (1982), and the intervals are
// those of Knapp and Hartung (2003).
//
// Large effects are left out of the regression for the small ones, because one erratic loser would
// widen every interval. Given [MinRepetitions] blocks, the interval of a large effect is widened to
// include that of [Intervals], which allows each variant a variance of its own. If fresh
// clusters differ by more than 5%, the small effects get those intervals instead.
func PooledRatios(observations []Observation, compared []int, confidence float64) []Estimate {
	estimates := pairedByBlock(observations, compared, confidence)
	all := fitPooled(observations)
	if all == nil {
		return estimates
	}
	isLarge := func(variant int) bool { return IsLargeEffect(math.Exp(all.effect(variant))) }
	small := fitPooled(slices.DeleteFunc(slices.Clone(observations), func(o Observation) bool {
		return isLarge(o.Variant)
	}))

	confidence = PerComparisonConfidence(confidence, len(compared))
	for i, variant := range compared {
		blocks := min(countBlocks(observations, variant), countBlocks(observations, 0))
		if blocks < MinPooledRepetitions {
			continue
		}
		paired := estimates[i]
		switch {
		case isLarge(variant) || small == nil:
			estimates[i] = all.ratio(variant, confidence)
			if paired.HasInterval() {
				estimates[i].Lo = min(estimates[i].Lo, paired.Lo)
				estimates[i].Hi = max(estimates[i].Hi, paired.Hi)
			}
		case small.startVariance <= maxStartStdDev*maxStartStdDev || !paired.HasInterval():
			estimates[i] = small.ratio(variant, confidence)
		}
		estimates[i].N = blocks
	}
	return estimates
}

// pairedByBlock compares each variant with the baseline within the blocks that have both.
func pairedByBlock(observations []Observation, compared []int, confidence float64) []Estimate {
	blocks := distinct(observations, func(o Observation) int { return o.Block })
	valuesOf := func(variant int) []float64 {
		values := make([]float64, len(blocks))
		for i, block := range blocks {
			var logSum, n float64
			for _, o := range observations {
				if o.Variant == variant && o.Block == block {
					logSum += math.Log(o.Value)
					n++
				}
			}
			values[i] = math.Exp(logSum / n) // NaN if the block lacks the variant
		}
		return values
	}

	baseline := Average(valuesOf(0))
	var ratios []Statistic
	for _, variant := range compared {
		withinBlocks := Average(valuesOf(variant)).Over(baseline).Trials
		ratios = append(ratios, Average(withinBlocks))
	}
	return Intervals(ratios, confidence)
}

// countBlocks returns the number of blocks in which a variant was observed.
func countBlocks(observations []Observation, variant int) int {
	own := slices.DeleteFunc(slices.Clone(observations), func(o Observation) bool { return o.Variant != variant })
	return len(distinct(own, func(o Observation) int { return o.Block }))
}

// distinct returns the sorted, distinct keys of observations.
func distinct(observations []Observation, key func(Observation) int) []int {
	var keys []int
	for _, o := range observations {
		keys = append(keys, key(o))
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// pooledModel is a weighted regression of log throughput on variants and blocks.
type pooledModel struct {
	variants      []int         // all but the baseline, in the order of the coefficients
	coefficients  *mat.VecDense // of the variants, followed by those of the blocks
	covariance    *mat.SymDense // of the coefficients
	df            float64       // residual degrees of freedom
	sumSquares    float64       // weighted sum of squared residuals
	startVariance float64       // variance between fresh clusters of one variant
}

// fitPooled fits a model with the smallest variance between clusters that explains the residuals.
// It returns nil if the observations cannot tell the variants apart.
func fitPooled(observations []Observation) *pooledModel {
	m := solvePooled(observations, 0)
	if m == nil || m.sumSquares <= m.df {
		return m
	}
	// Bisect the standard deviation on the log scale. The sum of squares falls as it grows.
	lo := 0.001
	hi := 1.0
	for m != nil && hi/lo > 1.1 {
		stdDev := math.Sqrt(lo * hi)
		m = solvePooled(observations, stdDev*stdDev)
		if m != nil && m.sumSquares > m.df {
			lo = stdDev
		} else {
			hi = stdDev
		}
	}
	return m
}

// solvePooled solves the weighted least squares problem for a given variance between clusters.
func solvePooled(observations []Observation, startVariance float64) *pooledModel {
	const (
		minVariance  = 1e-8 // keeps the weights finite if all slices are identical
		maxCondition = 1e10 // above it, blocks that share no variant have made the system singular
	)
	variants := distinct(observations, func(o Observation) int { return o.Variant })
	blocks := distinct(observations, func(o Observation) int { return o.Block })
	columns := len(variants) - 1 + len(blocks)
	df := len(observations) - columns
	if df < minResidualDF || variants[0] != 0 {
		return nil
	}
	variants = variants[1:]

	design := mat.NewDense(len(observations), columns, nil)
	logs := mat.NewVecDense(len(observations), nil)
	for row, o := range observations {
		weight := 1 / math.Sqrt(max(o.LogVariance+startVariance, minVariance))
		if o.Variant != 0 {
			design.Set(row, slices.Index(variants, o.Variant), weight)
		}
		design.Set(row, len(variants)+slices.Index(blocks, o.Block), weight)
		logs.SetVec(row, weight*math.Log(o.Value))
	}

	var normal, covariance mat.SymDense
	var cholesky mat.Cholesky
	normal.SymOuterK(1, design.T())
	if !cholesky.Factorize(&normal) || cholesky.Cond() > maxCondition || cholesky.InverseTo(&covariance) != nil {
		return nil
	}
	var projection, coefficients, residuals mat.VecDense
	projection.MulVec(design.T(), logs)
	coefficients.MulVec(&covariance, &projection)
	residuals.MulVec(design, &coefficients)
	residuals.SubVec(logs, &residuals)

	sumSquares := mat.Dot(&residuals, &residuals)
	covariance.ScaleSym(sumSquares/float64(df), &covariance)
	return &pooledModel{
		variants:      variants,
		coefficients:  &coefficients,
		covariance:    &covariance,
		df:            float64(df),
		sumSquares:    sumSquares,
		startVariance: startVariance,
	}
}

// effect returns the log ratio of a variant to the baseline. It is 0 for the baseline itself.
func (m *pooledModel) effect(variant int) float64 {
	if i := slices.Index(m.variants, variant); i >= 0 {
		return m.coefficients.AtVec(i)
	}
	return 0
}

// ratio returns the ratio of one of the model's variants to the baseline.
func (m *pooledModel) ratio(variant int, confidence float64) Estimate {
	i := slices.Index(m.variants, variant)
	center := m.coefficients.AtVec(i)
	halfWidth := tCriticalValue(m.df, confidence) * math.Sqrt(m.covariance.At(i, i))
	return Estimate{
		Center:     math.Exp(center),
		Lo:         math.Exp(center - halfWidth),
		Hi:         math.Exp(center + halfWidth),
		Confidence: confidence,
	}
}
