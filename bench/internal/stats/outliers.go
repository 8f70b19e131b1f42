package stats

import (
	"cmp"
	"math"
	"slices"
)

// A repetition is an outlier if its log ratio differs from the median by more than both limits.
const (
	minOutlierFactor = 1.2 // as a ratio
	minOutlierMADs   = 6   // in median absolute deviations
)

// OutlierCounts counts the repetitions in which one side of a comparison was unusually slow
// relative to the other. Medians and rank tests are robust to outliers by design, so they overlook
// a build that runs at half speed after one start in ten.
type OutlierCounts struct {
	// Variant is the number of repetitions in which the variant was unusually slow.
	Variant int `json:"variant"`
	// Baseline is the number of repetitions in which the baseline was unusually slow.
	Baseline int `json:"baseline"`
	// Repetitions is the number of repetitions that were compared.
	Repetitions int `json:"repetitions"`
}

// CountOutliers compares the throughput of a variant and its baseline in each repetition. It
// detects outliers by their distance from the median, in units of the median absolute deviation
// (the Hampel identifier).
func CountOutliers(variant, baseline []float64) OutlierCounts {
	logs := logRatios(variant, baseline)
	if len(logs) == 0 {
		return OutlierCounts{}
	}

	median := UpperMedian(logs)
	var deviations []float64
	for _, x := range logs {
		deviations = append(deviations, math.Abs(x-median))
	}
	limit := max(math.Log(minOutlierFactor), minOutlierMADs*UpperMedian(deviations))

	counts := OutlierCounts{Repetitions: len(logs)}
	for _, x := range logs {
		switch {
		case x < median-limit:
			counts.Variant++
		case x > median+limit:
			counts.Baseline++
		}
	}
	return counts
}

// UpperMedian returns the middle one of values, or the larger of the two in the middle. values must
// not be empty.
func UpperMedian[T cmp.Ordered](values []T) T {
	return slices.Sorted(slices.Values(values))[len(values)/2]
}

// Add adds the counts of another comparison, such as that of another workload.
func (c *OutlierCounts) Add(other OutlierCounts) {
	c.Variant += other.Variant
	c.Baseline += other.Baseline
	c.Repetitions += other.Repetitions
}

// ExcessRate returns a confidence interval for the difference in outlier rates: the fraction of
// repetitions in which the variant is slow, minus that of the baseline.
//
// It uses the normal approximation to the difference of two Poisson counts. If no outlier has been
// observed, 32 repetitions rule out an excess rate of one in ten.
func (c *OutlierCounts) ExcessRate() (lo, hi float64) {
	const (
		z           = 2.8 // half-width in standard errors
		pseudocount = 1.3 // keeps the interval from collapsing when both counts are 0
	)
	excess := float64(c.Variant - c.Baseline)
	halfWidth := z * math.Sqrt(float64(c.Variant+c.Baseline)+pseudocount)
	n := float64(max(c.Repetitions, 1))
	return (excess - halfWidth) / n, (excess + halfWidth) / n
}
