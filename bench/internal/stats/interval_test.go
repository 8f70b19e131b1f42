package stats

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestMeanIgnoresNonFiniteValues(t *testing.T) {
	got := Mean([]float64{1, math.NaN(), 3, math.Inf(1), 5}, 0.95)
	assert.Equal(t, Estimate{Center: 3, N: 3}, got, "three values are too few for an interval")
}

// The interval contains the true mean as often as its confidence level says.
func TestMeanCoverage(t *testing.T) {
	const (
		runs     = 4000
		trueMean = 3
	)
	r := rand.New(rand.NewPCG(7, 0))
	covered := 0
	for range runs {
		values := make([]float64, 5)
		for i := range values {
			values[i] = trueMean + r.NormFloat64()
		}
		if e := Mean(values, 0.95); e.Lo <= trueMean && trueMean <= e.Hi {
			covered++
		}
	}
	assert.InDelta(t, 0.95, float64(covered)/runs, 0.01)
}

func TestPairedDifference(t *testing.T) {
	nan := math.NaN()
	got := PairedDifference([]float64{12, 14, nan, 16, 18, 1}, []float64{10, 10, 10, 10, 10}, 0.95)

	// The differences 2, 4, 6 and 8 have a mean of 5 and a standard error of 2.582/2. The critical
	// value of t with 3 degrees of freedom is 3.182.
	const halfWidth = 3.182446 * 2.581989 / 2
	assert.Equal(t, 5.0, got.Center)
	assert.InDelta(t, 5-halfWidth, got.Lo, 1e-5)
	assert.InDelta(t, 5+halfWidth, got.Hi, 1e-5)
	assert.Equal(t, 0.95, got.Confidence)
	assert.Equal(t, 4, got.N)

	assert.Zero(t, PairedDifference([]float64{nan}, []float64{1}, 0.95), "no complete pair")
}

// The expected values are from a table of Student's t-distribution.
func TestTCriticalValue(t *testing.T) {
	for df, want := range map[float64]float64{3: 3.1824, 4: 2.7764, 9: 2.2622, 30: 2.0423} {
		assert.InDelta(t, want, tCriticalValue(df, 0.95), 1e-4, "%v degrees of freedom", df)
	}
}
