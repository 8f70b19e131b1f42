package stats

import (
	"cmp"
	"math"
	"slices"

	"gonum.org/v1/gonum/mathext"
	"gonum.org/v1/gonum/stat"
)

// priorWeight discounts the degrees of freedom of the prior variance. At full weight, simulated
// runs whose variants had very different variances had a false positive rate of 6% instead of 5%.
const priorWeight = 0.5

// varianceEstimate is an estimated variance with its degrees of freedom.
type varianceEstimate struct {
	variance float64
	df       float64
}

func sampleVariance(values []float64) varianceEstimate {
	return varianceEstimate{variance: stat.Variance(values, nil), df: float64(len(values) - 1)}
}

// pool combines two estimates of the same variance, weighted by their degrees of freedom.
func (v varianceEstimate) pool(other varianceEstimate) varianceEstimate {
	df := v.df + other.df
	return varianceEstimate{variance: (v.df*v.variance + other.df*other.variance) / df, df: df}
}

// priorVariance estimates the empirical Bayes prior of the moderated t-statistic by matching the
// moments of the log sample variances. See section 6.2 of Smyth, "Linear Models and Empirical Bayes
// Methods for Assessing Differential Expression in Microarray Experiments" (2004).
//
// The more similar the variances are, the more degrees of freedom the prior has. It has none if
// there are too few variances to estimate it.
func priorVariance(samples []varianceEstimate) varianceEstimate {
	if len(samples) < 3 {
		return varianceEstimate{}
	}
	byVariance := func(a, b varianceEstimate) int { return cmp.Compare(a.variance, b.variance) }
	median := slices.SortedFunc(slices.Values(samples), byVariance)[len(samples)/2].variance
	if median == 0 {
		return varianceEstimate{}
	}

	var (
		logs     []float64 // bias-corrected log variances
		expected float64   // variance of logs if all samples had the same true variance
		totalDF  float64
	)
	for _, s := range samples {
		halfDF := s.df / 2
		variance := max(s.variance, 1e-5*median) // avoid log(0)
		logs = append(logs, math.Log(variance)-mathext.Digamma(halfDF)+math.Log(halfDF))
		expected += trigamma(halfDF) / float64(len(samples))
		totalDF += s.df
	}

	mean := stat.Mean(logs, nil)
	excess := stat.Variance(logs, nil) - expected
	if excess <= 0 {
		return varianceEstimate{variance: math.Exp(mean), df: totalDF * priorWeight}
	}
	halfDF := inverseTrigamma(excess)
	return varianceEstimate{
		variance: math.Exp(mean + mathext.Digamma(halfDF) - math.Log(halfDF)),
		df:       min(2*halfDF, totalDF) * priorWeight,
	}
}

func trigamma(x float64) float64 { return mathext.Zeta(2, x) }

// inverseTrigamma solves trigamma(y) = x for x > 0. It applies Newton's method to 1/trigamma, which
// is nearly linear (Smyth, 2004, appendix).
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
