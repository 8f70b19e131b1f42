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

// Whatever the trials show, the estimate is a valid interval below the capacity. A trial in which
// every operation is slow does not raise it.
func TestRateEstimatorProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		errorBudget := rapid.SampledFrom([]float64{0.5, 0.01, 1e-4}).Draw(t, "error budget")
		capacity := rapid.Float64Range(0.1, 1e6).Draw(t, "capacity")
		estimator := NewRateEstimator(errorBudget, capacity, rapid.Uint64Range(1, 1e9).Draw(t, "operations"))

		for range rapid.IntRange(1, 8).Draw(t, "trials") {
			rate := estimator.NextRate()
			require.GreaterOrEqual(t, rate, MinRateFraction*capacity)
			require.LessOrEqual(t, rate, capacity)

			before := estimator.Estimate(0.95)
			operations := rapid.Float64Range(1, 1e7).Draw(t, "operations")
			slowFraction := rapid.SampledFrom([]float64{0, 1e-5, 0.01, 0.1, 1}).Draw(t, "slow fraction")
			estimator.Observe(rate, slowFraction*operations, operations)

			after := estimator.Estimate(0.95)
			require.Positive(t, after.Lo)
			require.IsNonDecreasing(t, []float64{after.Lo, after.Center, after.Hi})
			require.LessOrEqual(t, after.Center, capacity)
			if slowFraction == 1 {
				require.LessOrEqual(t, after.Center, 1.05*before.Center)
			}
		}
	})
}
