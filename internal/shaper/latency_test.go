package shaper

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// drawMillis returns the next n delays in milliseconds.
func drawMillis(l *Latency, n int) []float64 {
	delays := make([]float64, n)
	for i := range delays {
		delays[i] = float64(l.Draw()) / float64(time.Millisecond)
	}
	return delays
}

func TestLatencyHasItsMeanAndP99(t *testing.T) {
	const n = 200_000
	// The tolerances are about three standard errors.
	tolerances := map[float64]float64{1.1: 0.002, 3: 0.015, 10: 0.04, 14.9: 0.08, 15: 0.08, 30: 0.06, MaxTailRatio: 0.05}
	for ratio, tolerance := range tolerances {
		p99 := time.Duration(ratio * float64(time.Millisecond))
		delays := drawMillis(NewLatency(time.Millisecond, p99, 1, 1), n)
		total := 0.0
		for _, delay := range delays {
			total += delay
		}
		slices.Sort(delays)
		assert.InEpsilon(t, 1, total/n, tolerance, "mean for the ratio %v", ratio)
		assert.InEpsilon(t, ratio, delays[n*99/100], tolerance, "p99 for the ratio %v", ratio)
	}
}

func TestLatencyWithoutATailIsConstant(t *testing.T) {
	for _, p99 := range []time.Duration{0, 7 * time.Millisecond} {
		assert.Equal(t, []float64{7, 7, 7}, drawMillis(NewLatency(7*time.Millisecond, p99, 1, 1), 3))
	}
	assert.Zero(t, NewLatency(0, 0, 1, 1).Draw())
}

func TestLatencySequencesAreReproducibleAndIndependent(t *testing.T) {
	const n = 10_000
	draw := func(seed, stream uint64) []float64 {
		return drawMillis(NewLatency(time.Millisecond, 3*time.Millisecond, seed, stream), n)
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

func TestLatencyKnowsItsQuantiles(t *testing.T) {
	varying := NewLatency(10*time.Millisecond, 30*time.Millisecond, 1, 1)
	assert.InEpsilon(t, 30*time.Millisecond, varying.Quantile(0.99), 1e-6)
	assert.Equal(t, 10*time.Millisecond, NewLatency(10*time.Millisecond, 0, 1, 1).Quantile(0.25))
}

func TestLatencyWithStallsKnowsItsQuantiles(t *testing.T) {
	const n = 200_000
	l := NewLatency(time.Millisecond, 40*time.Millisecond, 1, 1)
	assert.InEpsilon(t, 40*time.Millisecond, l.Quantile(0.99), 1e-6)
	delays := slices.Sorted(slices.Values(drawMillis(l, n)))
	for _, q := range []float64{0.25, 0.5, 0.9, 0.995} {
		assert.InEpsilon(t, delays[int(q*n)], l.Quantile(q).Seconds()*1000, 0.03, "quantile %v", q)
	}
}

// A busier disk must not look better where the kind of the distribution changes, or elections would vanish there.
func TestLatencyKeepsItsLongestDelaysWithStalls(t *testing.T) {
	logNormal := NewLatency(time.Millisecond, 14900*time.Microsecond, 1, 1)
	withStalls := NewLatency(time.Millisecond, 15*time.Millisecond, 1, 1)
	for _, q := range []float64{0.5, 0.999, 0.9999} {
		assert.GreaterOrEqual(t, withStalls.Quantile(q), logNormal.Quantile(q), "quantile %v", q)
	}
}

func TestLatencyKnowsItsVariation(t *testing.T) {
	const n = 200_000
	assert.Zero(t, NewLatency(time.Millisecond, 0, 1, 1).Variation())
	for _, p99 := range []time.Duration{2 * time.Millisecond, 50 * time.Millisecond} {
		l := NewLatency(time.Millisecond, p99, 1, 1)
		squares := 0.0
		for _, delay := range drawMillis(l, n) {
			squares += (delay - 1) * (delay - 1)
		}
		assert.InEpsilon(t, math.Sqrt(squares/n), l.Variation(), 0.03, "p99 of %v", p99)
	}
}
