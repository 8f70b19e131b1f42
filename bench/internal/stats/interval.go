package stats

import (
	"math"
	"slices"
	"sync/atomic"

	"golang.org/x/perf/benchmath"
	"gonum.org/v1/gonum/stat"
	"gonum.org/v1/gonum/stat/distuv"
)

// MedianInterval returns the median of values with benchstat's distribution-free confidence
// interval, which is based on order statistics. Values that are not finite are ignored.
//
// If benchstat can compute an interval, its confidence level is at least the requested one. At 95%
// that requires 6 values. With fewer, the interval is the range of the sample, which has a
// confidence level of 93.75% for 5 values and 87.5% for 4.
func MedianInterval(values []float64, confidence float64) Estimate {
	values = finiteValues(values)
	n := len(values)
	if n == 0 {
		return Estimate{}
	}

	thresholds := benchmath.DefaultThresholds
	sample := benchmath.NewSample(values, &thresholds)
	summary := benchmath.AssumeNothing.Summary(sample, confidence)

	e := Estimate{Center: summary.Center, N: n}
	switch {
	case !math.IsInf(summary.Lo, 0) && !math.IsInf(summary.Hi, 0):
		e.Lo = summary.Lo
		e.Hi = summary.Hi
		e.Confidence = summary.Confidence
	case n >= MinRepetitions:
		// The range misses the true median only if all values fall on the same side of it, which
		// has probability 2 * 0.5^n.
		e.Lo = sample.Values[0]
		e.Hi = sample.Values[n-1]
		e.Confidence = 1 - math.Pow(0.5, float64(n-1))
	}
	return e
}

// Mean returns the arithmetic mean of values with Student's t confidence interval. Values that are
// not finite are ignored. Use it to break a metric down into components: means add up, whereas
// medians do not.
func Mean(values []float64, confidence float64) Estimate {
	values = finiteValues(values)
	n := len(values)
	if n == 0 {
		return Estimate{}
	}

	e := Estimate{Center: stat.Mean(values, nil), N: n}
	if n < MinRepetitions {
		return e
	}
	halfWidth := tCriticalValue(float64(n-1), confidence) * standardError(values)
	e.Lo = e.Center - halfWidth
	e.Hi = e.Center + halfWidth
	e.Confidence = confidence
	return e
}

// Jackknife returns a positive statistic with its jackknife confidence interval (Tukey, 1958),
// computed on the log scale. statistic is the value over all repetitions, and leaveOneOut[i] is the
// value without repetition i.
func Jackknife(statistic float64, leaveOneOut []float64, confidence float64) Estimate {
	e := Estimate{Center: statistic, N: len(leaveOneOut)}
	if e.N < MinRepetitions {
		return e
	}

	// The jackknife standard error is n-1 times the standard error of the leave-one-out values.
	df := float64(e.N - 1)
	deviations := logRatios(leaveOneOut, slices.Repeat([]float64{statistic}, e.N))
	factor := math.Exp(tCriticalValue(df, confidence) * df * standardError(deviations))
	e.Lo = statistic / factor
	e.Hi = statistic * factor
	e.Confidence = confidence
	return e
}

// PairedDifference returns the mean of a[i] - b[i] with the confidence interval of a paired t-test.
// Repetitions in which either value is missing are ignored.
func PairedDifference(a, b []float64, confidence float64) Estimate {
	var differences []float64
	for i := range min(len(a), len(b)) {
		differences = append(differences, a[i]-b[i]) //nolint:gosec // i is within both slices
	}
	return Mean(differences, confidence)
}

// standardError returns the standard error of the mean.
func standardError(values []float64) float64 {
	return stat.StdDev(values, nil) / math.Sqrt(float64(len(values)))
}

// tCriticalValue returns the two-sided critical value of Student's t-distribution with df degrees
// of freedom, which is the half-width of a confidence interval in standard errors.
func tCriticalValue(df, confidence float64) float64 {
	if last := lastCriticalValue.Load(); last != nil && last.df == df && last.confidence == confidence {
		return last.value
	}
	value := distuv.StudentsT{Sigma: 1, Nu: df}.Quantile((1 + confidence) / 2)
	lastCriticalValue.Store(&criticalValue{df: df, confidence: confidence, value: value})
	return value
}

type criticalValue struct{ df, confidence, value float64 }

// lastCriticalValue caches the latest result of tCriticalValue. The quantile is found by iteration,
// which takes longer than the rest of an interval, and consecutive intervals mostly need the same.
var lastCriticalValue atomic.Pointer[criticalValue]

// finiteValues returns a copy of values without NaNs and infinities.
func finiteValues(values []float64) []float64 {
	return slices.DeleteFunc(slices.Clone(values), func(x float64) bool { return !isFinite(x) })
}

func isFinite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }
