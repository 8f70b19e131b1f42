package stats

import (
	"cmp"
	"math"
	"slices"

	"gonum.org/v1/gonum/mathext"
	"gonum.org/v1/gonum/stat"
	"gonum.org/v1/gonum/stat/distuv"
)

// PairedRatios returns the PairedRatio of several variants to one baseline, with intervals that hold
// together. Eight blocks say little about the noise of one variant, but much about the usual noise of
// all. So each variance is moved towards the usual one, the more the less the variances differ (Smyth
// 2004, "moderated t"). With much unequal noise little is left of it. One or two variants have no usual
// noise: many blocks of them are compared by signed ranks.
func PairedRatios(variants [][]float64, baseline []float64, confidence float64) []Estimate {
	logs := make([][]float64, len(variants))
	var noise []varianceEstimate
	for i, v := range variants {
		logs[i] = logRatios(v, baseline)
		if n := len(logs[i]); n >= MinRepetitions {
			noise = append(noise, varianceEstimate{stat.Variance(logs[i], nil), float64(n - 1)})
		}
	}
	usual, each := priorVariance(noise), PerComparisonConfidence(confidence, len(variants))
	estimates := make([]Estimate, len(variants))
	for i, l := range logs {
		e := &estimates[i]
		if *e = Mean(l, each); e.N >= minSignedRankRepetitions && usual.degrees == 0 {
			*e = hodgesLehmann(l, each)
		} else if e.HasInterval() {
			s := usual.and(varianceEstimate{stat.Variance(l, nil), float64(e.N - 1)})
			half := distuv.StudentsT{Sigma: 1, Nu: s.degrees}.Quantile((1+each)/2) * math.Sqrt(s.variance/float64(e.N))
			e.Lo, e.Hi = e.Center-half, e.Center+half
		}
		if e.N > 0 {
			e.Center = math.Exp(e.Center)
		}
		if e.HasInterval() {
			e.Lo, e.Hi = math.Exp(e.Lo), math.Exp(e.Hi)
		}
	}
	return estimates
}

// varianceEstimate is an estimated variance with its degrees of freedom.
type varianceEstimate struct{ variance, degrees float64 }

// and combines two estimates of a variance.
func (s varianceEstimate) and(other varianceEstimate) varianceEstimate {
	degrees := s.degrees + other.degrees
	return varianceEstimate{(s.degrees*s.variance + other.degrees*other.variance) / degrees, degrees}
}

// caution reduces the weight of the usual variance. With all of it, runs whose variants
// differ much in noise named false differences in 6 % of the simulations instead of 5.
const caution = 0.5

// priorVariance returns the centre of the variances. Its degrees of freedom grow as they get closer to each
// other, and are 0 if they say nothing about each other.
func priorVariance(all []varianceEstimate) varianceEstimate {
	if len(all) < 3 {
		return varianceEstimate{}
	}
	byVariance := func(a, b varianceEstimate) int { return cmp.Compare(a.variance, b.variance) }
	typical := slices.SortedFunc(slices.Values(all), byVariance)[len(all)/2].variance
	if typical == 0 {
		return varianceEstimate{}
	}
	var logs []float64
	expected, degrees := 0.0, 0.0 // variance of the logarithms if all had one variance
	for _, s := range all {
		half := s.degrees / 2
		logs = append(logs, math.Log(max(s.variance, 1e-5*typical))-mathext.Digamma(half)+math.Log(half))
		expected += trigamma(half) / float64(len(all))
		degrees += s.degrees
	}
	center, excess := stat.Mean(logs, nil), stat.Variance(logs, nil)-expected
	if excess <= 0 {
		return varianceEstimate{math.Exp(center), degrees * caution}
	}
	half := inverseTrigamma(excess)
	return varianceEstimate{math.Exp(center + mathext.Digamma(half) - math.Log(half)), min(2*half, degrees) * caution}
}

func trigamma(x float64) float64 { return mathext.Zeta(2, x) }

// inverseTrigamma solves trigamma(y) = x for x > 0 by Newton's method on its reciprocal, which is nearly
// linear.
func inverseTrigamma(x float64) float64 {
	y := 0.5 + 1/x
	for range 50 {
		t := trigamma(y)
		step := t * (1 - t/x) / (-2 * mathext.Zeta(3, y))
		y += step
		if math.Abs(step) < 1e-10*y {
			break
		}
	}
	return y
}

// minSignedRankRepetitions is the number of blocks from which signed ranks replace Student's t. Of 1,000 simulated gates with
// an outlier in one trial of 20, t passed 35 % of equal builds, signed ranks 91 %. With fewer blocks their
// intervals are wider than those of t, and in rankings with any number.
const minSignedRankRepetitions = 12

// hodgesLehmann returns the Hodges-Lehmann estimate, the median of the means of all pairs of values, and its
// Wilcoxon interval. Outliers hardly move either. The interval takes values with a symmetric distribution, and
// is exact enough from minSignedRankRepetitions values on.
func hodgesLehmann(values []float64, confidence float64) Estimate {
	n := float64(len(values))
	means := make([]float64, 0, len(values)*(len(values)+1)/2)
	for i, x := range values {
		for _, y := range values[i:] {
			means = append(means, (x+y)/2)
		}
	}
	slices.Sort(means)
	outside := n*(n+1)/4 - 0.5 + distuv.UnitNormal.Quantile((1-confidence)/2)*math.Sqrt(n*(n+1)*(2*n+1)/24)
	i, last := int(max(0, outside)), len(means)-1
	center := (means[last/2] + means[last-last/2]) / 2
	return Estimate{Center: center, Lo: means[i], Hi: means[last-i], Confidence: confidence, N: len(values)}
}
