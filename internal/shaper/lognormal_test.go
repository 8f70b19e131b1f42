package shaper

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// drawMillis returns the next n delays in milliseconds.
func drawMillis(l *LogNormal, n int) []float64 {
	delays := make([]float64, n)
	for i := range delays {
		delays[i] = float64(l.Draw()) / float64(time.Millisecond)
	}
	return delays
}

func TestLogNormalHasItsMeanAndP99(t *testing.T) {
	const n = 200_000
	// The tolerances are about three standard errors.
	for ratio, tolerance := range map[float64]float64{1.1: 0.002, 3: 0.015, 10: 0.04, MaxTailRatio: 0.08} {
		p99 := time.Duration(ratio * float64(time.Millisecond))
		delays := drawMillis(NewLogNormal(time.Millisecond, p99, 1, 1), n)
		total := 0.0
		for _, delay := range delays {
			total += delay
		}
		slices.Sort(delays)
		assert.InEpsilon(t, 1, total/n, tolerance, "mean for the ratio %v", ratio)
		assert.InEpsilon(t, ratio, delays[n*99/100], tolerance, "p99 for the ratio %v", ratio)
	}
}

func TestLogNormalWithoutATailIsConstant(t *testing.T) {
	for _, p99 := range []time.Duration{0, 7 * time.Millisecond} {
		assert.Equal(t, []float64{7, 7, 7}, drawMillis(NewLogNormal(7*time.Millisecond, p99, 1, 1), 3))
	}
	assert.Zero(t, NewLogNormal(0, 0, 1, 1).Draw())
}

func TestLogNormalSequencesAreReproducibleAndIndependent(t *testing.T) {
	const n = 10_000
	draw := func(seed, stream uint64) []float64 {
		return drawMillis(NewLogNormal(time.Millisecond, 3*time.Millisecond, seed, stream), n)
	}
	first := draw(1, 2)
	assert.Equal(t, first, draw(1, 2))

	for _, other := range [][]float64{draw(1, 3), draw(2, 2), draw(2, 1)} {
		var products, squares float64
		for i := range n {
			products += (first[i] - 1) * (other[i] - 1)
			squares += (first[i] - 1) * (first[i] - 1)
		}
		assert.InDelta(t, 0, products/squares, 3/math.Sqrt(n), "correlation")
	}
}

func TestLogNormalKnowsItsQuantiles(t *testing.T) {
	varying := NewLogNormal(10*time.Millisecond, 30*time.Millisecond, 1, 1)
	assert.InEpsilon(t, 30*time.Millisecond, varying.Quantile(0.99), 1e-6)
	assert.Equal(t, 10*time.Millisecond, NewLogNormal(10*time.Millisecond, 0, 1, 1).Quantile(0.25))
}
