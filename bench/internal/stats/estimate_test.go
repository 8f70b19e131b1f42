package stats

import (
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
)

// A difference is significant if the interval excludes 1, unless it lies within ±2%.
func TestVerdict(t *testing.T) {
	interval := func(lo, center, hi float64) Estimate {
		return Estimate{Center: center, Lo: lo, Hi: hi, Confidence: 0.95, N: 5}
	}
	for _, tt := range []struct {
		ratio               Estimate
		throughput, latency Verdict
		maxFactor           float64
	}{
		{ratio: interval(1.001, 1.005, 1.02), throughput: Equivalent, latency: Equivalent, maxFactor: 1.02},
		{ratio: interval(1.001, 1.01, 1.021), throughput: Better, latency: Worse, maxFactor: 1.021},
		{ratio: interval(0.5, 0.8, 0.99), throughput: Worse, latency: Better, maxFactor: 2},
		{ratio: interval(0.9, 1.1, 1.3), throughput: Inconclusive, latency: Inconclusive, maxFactor: 1.3},
		{ratio: interval(0.8, 0.9, 1.01), throughput: Inconclusive, latency: Inconclusive, maxFactor: 1.25},
		{ratio: interval(0.95, 1, 1.1), throughput: Equivalent, latency: Equivalent, maxFactor: 1.1},
		{ratio: interval(1, 1, 1), throughput: Equivalent, latency: Equivalent, maxFactor: 1},
		{ratio: Estimate{Center: 5, N: 3}, throughput: Inconclusive, latency: Inconclusive, maxFactor: math.Inf(1)},
	} {
		assert.Equal(t, tt.throughput, tt.ratio.Verdict(HigherIsBetter), "%+v", tt.ratio)
		assert.Equal(t, tt.latency, tt.ratio.Verdict(LowerIsBetter), "%+v", tt.ratio)
		assert.Equal(t, tt.throughput == Better || tt.throughput == Worse, tt.ratio.Significant(), "%+v", tt.ratio)
		assert.Equal(t, tt.maxFactor, tt.ratio.MaxFactor(), "%+v", tt.ratio)
	}
}
