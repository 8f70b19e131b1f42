package stats

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/stat"
)

// Statistic is a value that is computed from all repetitions, together with what its confidence
// interval needs. The ratio of two statistics is again a statistic, so a value, its change and their
// intervals all come from one estimator.
type Statistic struct {
	// Value is the statistic over all repetitions, or 0 if there are none.
	Value float64
	// Trials[i] is the statistic of repetition i alone, or NaN if that has no value.
	Trials []float64
	// LeaveOneOut[i] is the statistic without repetition i.
	LeaveOneOut []float64

	isMaximum bool
}

// NewStatistic returns a statistic that lies between the smallest and the largest of the trials' own
// values, as any mean does, and any percentile of their merged samples. compute returns it without
// the repetition of the given index, or for all if that is -1. Its results are clamped to that range,
// which limits the error of a histogram's buckets.
func NewStatistic(trials []float64, compute func(without int) float64) Statistic {
	clamped := func(without int) float64 {
		rest := valuesWithout(trials, without)
		if len(rest) == 0 {
			return 0
		}
		return min(max(compute(without), slices.Min(rest)), slices.Max(rest))
	}
	s := Statistic{Value: clamped(-1), Trials: trials}
	for i := range trials {
		s.LeaveOneOut = append(s.LeaveOneOut, clamped(i))
	}
	return s
}

// valuesWithout returns the finite values, except for the one at an index.
func valuesWithout(values []float64, index int) []float64 {
	rest := make([]float64, 0, len(values))
	for i, x := range values {
		if i != index && isFinite(x) {
			rest = append(rest, x)
		}
	}
	return rest
}

// Average returns the geometric mean of the finite values, which must not be negative. It is 0 if
// any of them is.
func Average(trials []float64) Statistic {
	logs := make([]float64, len(trials))
	for i, x := range trials {
		logs[i] = math.Log(x)
	}
	return NewStatistic(trials, func(without int) float64 {
		var sum, n float64
		for i, x := range trials {
			if i != without && isFinite(x) {
				sum += logs[i]
				n++
			}
		}
		return math.Exp(sum / n)
	})
}

// WeightedMean returns the weighted arithmetic mean of the finite values. If each value is a
// quotient and its weight is the denominator, that is the sum of the numerators over the sum of the
// denominators: the ratio estimator (Cochran, 1977). weights must be at least as long as trials.
func WeightedMean(trials, weights []float64) Statistic {
	return NewStatistic(trials, func(without int) float64 {
		var sum, weight float64
		for i, x := range trials {
			if i != without && isFinite(x) {
				sum += weights[i] * x
				weight += weights[i]
			}
		}
		if weight == 0 {
			return 0
		}
		return sum / weight
	})
}

// Maximum returns the largest of the finite values.
func Maximum(trials []float64) Statistic {
	s := NewStatistic(trials, func(without int) float64 { return slices.Max(valuesWithout(trials, without)) })
	s.isMaximum = true
	return s
}

// Over returns the ratio of s to a baseline. If only one of them has a value for some repetition, the
// machine's speed in that repetition does not cancel, and the interval widens accordingly.
func (s Statistic) Over(baseline Statistic) Statistic {
	return combine([]Statistic{s, baseline}, func(x []float64) float64 { return x[0] / x[1] })
}

// Times returns the product of two statistics from the same repetitions.
func (s Statistic) Times(factor Statistic) Statistic {
	return combine([]Statistic{s, factor}, func(x []float64) float64 { return x[0] * x[1] })
}

// GeometricMean returns the geometric mean of statistics from the same repetitions.
func GeometricMean(parts []Statistic) Statistic {
	return combine(parts, func(x []float64) float64 { return stat.GeometricMean(x, nil) })
}

// combine applies a function to several statistics, repetition by repetition.
func combine(parts []Statistic, f func([]float64) float64) Statistic {
	var combined Statistic
	var values []float64
	repetitions := 0
	for _, part := range parts {
		values = append(values, part.Value)
		repetitions = max(repetitions, len(part.Trials))
		combined.isMaximum = combined.isMaximum || part.isMaximum
	}
	combined.Value = f(values)

	for i := range repetitions {
		trials := slices.Repeat([]float64{math.NaN()}, len(parts))
		leaveOneOut := slices.Clone(values)
		for j, part := range parts {
			if i < len(part.Trials) {
				trials[j] = part.Trials[i]
				leaveOneOut[j] = part.LeaveOneOut[i]
			}
		}
		combined.Trials = append(combined.Trials, f(trials))
		combined.LeaveOneOut = append(combined.LeaveOneOut, f(leaveOneOut))
	}
	return combined
}

// logVariance estimates the variance of the statistic's logarithm. For the ratio of two geometric
// means, that is exactly the variance of a paired t-test.
func (s Statistic) logVariance() varianceEstimate {
	return s.variance(positiveLogs(s.Trials), positiveLogs(s.LeaveOneOut))
}

// variance estimates the variance of the statistic by the jackknife (Tukey, 1958), from its Trials
// and its LeaveOneOut on one scale.
//
// The jackknife is too optimistic if a percentile depends on only one or two trials, so the variance is
// at least that of the mean of the trials' own values. For a maximum it is at least that of a single
// trial, because with an exponential tail, more samples do not make a maximum more precise.
func (s Statistic) variance(trials, leaveOneOut []float64) varianceEstimate {
	v := sampleVariance(trials)
	if !s.isMaximum {
		v.variance /= v.df + 1
	}
	jackknife := sampleVariance(leaveOneOut)
	v.variance = max(v.variance, jackknife.variance*jackknife.df*jackknife.df/(jackknife.df+1))
	return v
}

// positiveLogs returns the logarithms of the values that are positive and finite.
func positiveLogs(values []float64) []float64 {
	return logRatios(values, slices.Repeat([]float64{1}, len(values)))
}

// Intervals returns statistics, usually ratios to one baseline, with simultaneous confidence intervals
// (Šidák correction) on the log scale. Only repetitions with a positive value count toward N, and an
// estimate is zero if there are none.
//
// Eight repetitions say little about the variance of one variant, but a lot about the typical
// variance of many. Three or more intervals therefore use the moderated t-statistic (Smyth, 2004),
// which shrinks each variance toward a prior that is estimated from all. The more the variances
// differ, the less weight the prior gets.
func Intervals(statistics []Statistic, confidence float64) []Estimate {
	estimates := make([]Estimate, len(statistics))
	var variances []varianceEstimate
	for i, s := range statistics {
		if n := len(positiveLogs(s.Trials)); n > 0 {
			estimates[i] = Estimate{Center: s.Value, N: n}
		}
		if estimates[i].N >= MinRepetitions {
			variances = append(variances, s.logVariance())
		}
	}
	prior := priorVariance(variances)

	for i, s := range statistics {
		if e := &estimates[i]; e.N >= MinRepetitions {
			e.Confidence = PerComparisonConfidence(confidence, len(statistics))
			posterior := prior.pool(s.logVariance())
			factor := math.Exp(tCriticalValue(posterior.df, e.Confidence) * math.Sqrt(posterior.variance))
			e.Lo = e.Center / factor
			e.Hi = e.Center * factor
		}
	}
	return estimates
}

// Interval is [Intervals] for a single statistic.
func (s Statistic) Interval(confidence float64) Estimate {
	return Intervals([]Statistic{s}, confidence)[0]
}

// linearInterval is like [Statistic.Interval] on a linear scale, for a statistic that may be zero
// or negative. For an unweighted mean, it is Student's t-interval. It needs at least two trials.
func (s Statistic) linearInterval(confidence float64) Estimate {
	values := finiteValues(s.Trials)
	e := Estimate{Center: s.Value, N: len(values)}
	v := s.variance(values, finiteValues(s.LeaveOneOut))
	halfWidth := tCriticalValue(v.df, confidence) * math.Sqrt(v.variance)
	e.Lo = e.Center - halfWidth
	e.Hi = e.Center + halfWidth
	e.Confidence = confidence
	return e
}

// Range describes the statistic by the range of its trials. Its Confidence is that with which the range covers the
// center of a symmetric distribution, which it misses only if all values fall on one side of that.
func (s Statistic) Range() Estimate {
	values := finiteValues(s.Trials)
	e := Estimate{Center: s.Value, N: len(values)}
	if e.N > 1 {
		e.Lo = slices.Min(values)
		e.Hi = slices.Max(values)
		e.Confidence = 1 - math.Pow(0.5, float64(e.N-1))
	}
	return e
}

// Summary describes the statistic of one variant. It has a confidence interval if its [Statistic.Range] would be
// more than enough for one, which at 95% takes six repetitions. With fewer, it has that range. A maximum has
// neither, because no sample bounds it from above.
func (s Statistic) Summary(confidence float64) Estimate {
	e := s.Range()
	switch {
	case s.isMaximum:
		e = Estimate{Center: e.Center, N: e.N}
	case e.Confidence < confidence:
	case e.Lo > 0:
		e = s.Interval(confidence)
	default:
		e = s.linearInterval(confidence)
		e.Lo = max(e.Lo, 0)
	}
	return e
}
