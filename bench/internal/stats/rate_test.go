package stats

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestRateEstimatorWithoutTrials(t *testing.T) {
	assert.False(t, NewRateEstimator(0.01, 100, 1000).Estimate(0.95).HasInterval())
}

// Whatever the trials show, the estimate is a valid interval below the capacity.
func TestRateEstimatorProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		errorBudget := rapid.SampledFrom([]float64{0.5, 0.01, 1e-4}).Draw(t, "error budget")
		capacity := rapid.Float64Range(0.1, 1e6).Draw(t, "capacity")
		estimator := NewRateEstimator(errorBudget, capacity, rapid.Uint64Range(1, 1e9).Draw(t, "operations"))

		for range rapid.IntRange(1, 8).Draw(t, "trials") {
			rate := estimator.NextRate()
			require.GreaterOrEqual(t, rate, MinRateFraction*capacity)
			require.LessOrEqual(t, rate, capacity)

			operations := rapid.Float64Range(1, 1e7).Draw(t, "operations")
			slowFraction := rapid.SampledFrom([]float64{0, 1e-5, 0.01, 0.1, 1}).Draw(t, "slow fraction")
			maxExcess := rapid.SampledFrom([]float64{-1, 1e-9, 0.01, 60}).Draw(t, "max excess")
			estimator.Observe(rate, slowFraction*operations, operations, maxExcess)

			estimate := estimator.Estimate(0.95)
			require.Positive(t, estimate.Lo)
			require.IsNonDecreasing(t, []float64{estimate.Lo, estimate.Center, estimate.Hi})
			require.LessOrEqual(t, estimate.Center, capacity)
		}
	})
}

// The direction of an update is tested with trials that a real service could produce. It is not a
// property of all trials: after contradictory ones, a single slow operation may shift the posterior
// to models with smaller bursts, which can have a higher threshold.
func TestRateEstimatorFollowsTheTrials(t *testing.T) {
	const capacity = 10_000
	for _, errorBudget := range []float64{0.01, 0.001} {
		allFast := NewRateEstimator(errorBudget, capacity, 100_000)
		mostlySlow := NewRateEstimator(errorBudget, capacity, 100_000)
		rate := allFast.NextRate()
		operations := 10 * rate
		allFast.Observe(rate, 0, operations, 0)
		mostlySlow.Observe(rate, operations/2, operations, 0)

		assert.Greater(t, allFast.Estimate(0.95).Center, rate, "error budget %v", errorBudget)
		assert.Less(t, mostlySlow.Estimate(0.95).Center, rate, "error budget %v", errorBudget)
	}
}

// One trial has many slow operations, and later ones at lower rates have few. If a long stall caused
// them, such stalls may exceed the error budget at any rate. If none of them was very slow, there
// was no such stall.
func TestRateEstimatorUsesMaximumLatency(t *testing.T) {
	const capacity, windowS = 47_000, 6
	lowerBound := func(maxExcess float64) float64 {
		estimator := NewRateEstimator(0.01, capacity, capacity*windowS)
		estimator.Observe(12_000, 0.1*12_000*windowS, 12_000*windowS, maxExcess)
		for range 4 {
			for _, rate := range []float64{2400, 6000, 8000} {
				estimator.Observe(rate, 0.003*rate*windowS, rate*windowS, 0.01)
			}
		}
		return estimator.Estimate(0.95).Lo
	}
	assert.Less(t, lowerBound(0.45), MinRateFraction*capacity)
	assert.Greater(t, lowerBound(0.05), 2*MinRateFraction*capacity)
}
