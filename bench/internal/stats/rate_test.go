package stats

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// TestThreshold: any results leave an interval below the capacity, and slow operations don't move it up.
func TestThreshold(t *testing.T) {
	assert.False(t, NewRateEstimator(0.01, 100, 1000).Estimate(0.95).HasInterval(), "nothing tried")
	rapid.Check(t, func(t *rapid.T) {
		capacity := rapid.Float64Range(0.1, 1e6).Draw(t, "capacity")
		s := NewRateEstimator(rapid.SampledFrom([]float64{0.5, 0.01, 1e-4}).Draw(t, "allowed"), capacity, rapid.Uint64Range(1, 1e9).Draw(t, "operations"))
		for range rapid.IntRange(1, 8).Draw(t, "trials") {
			next := s.NextRate()
			require.GreaterOrEqual(t, next, MinRateFraction*capacity)
			require.LessOrEqual(t, next, capacity)
			before := s.Estimate(0.95)
			operations := rapid.Float64Range(1, 1e7).Draw(t, "operations")
			part := rapid.SampledFrom([]float64{0, 1e-5, 0.01, 0.1, 1}).Draw(t, "slow")
			s.Observe(next, part*operations, operations)
			e := s.Estimate(0.95)
			require.True(t, 0 < e.Lo && e.Lo <= e.Center && e.Center <= e.Hi, "%+v", e)
			require.LessOrEqual(t, e.Center, capacity)
			if part == 1 {
				require.LessOrEqual(t, e.Center, 1.05*before.Center)
			}
		}
	})
}
