package stats

import (
	"math"
	"slices"
	"sync/atomic"

	"gonum.org/v1/gonum/stat"
	"gonum.org/v1/gonum/stat/distuv"
)

// Mean returns the arithmetic mean of values with Student's t confidence interval. Values that are
// not finite are ignored.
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
