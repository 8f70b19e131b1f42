package stats

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestPairedRatio(t *testing.T) {
	const e = math.E
	got := PairedRatio([]float64{e, 2 * e * e, 3 * e * e * e, e * e * e * e}, []float64{1, 2, 3, 1}, 0.95)

	// The log ratios 1, 2, 3 and 4 have a mean of 2.5 and a standard deviation of 1.291. The critical
	// value of t with 3 degrees of freedom is 3.182.
	const halfWidth = 3.182446 * 1.290994 / 2
	assert.InEpsilon(t, math.Exp(2.5), got.Center, 1e-9)
	assert.InEpsilon(t, math.Exp(2.5-halfWidth), got.Lo, 1e-5)
	assert.InEpsilon(t, math.Exp(2.5+halfWidth), got.Hi, 1e-5)
	assert.Equal(t, 4, got.N)
	assert.Equal(t, 0.95, got.Confidence)
}

func TestPairedRatioIgnoresIncompletePairs(t *testing.T) {
	got := PairedRatio([]float64{2, math.NaN(), 2, 0, 2, 9}, []float64{1, 1, 1, 1, 1, math.Inf(1), 5}, 0.95)
	assert.Equal(t, Estimate{Center: 2, N: 3}, got)
	assert.Zero(t, PairedRatio(nil, []float64{1}, 0.95))
}

// Swapping the arguments inverts the ratio, and a factor that applies to both values of a
// repetition cancels out.
func TestPairedRatioProperties(t *testing.T) {
	value := rapid.Float64Range(1e-3, 1e9)
	rapid.Check(t, func(t *rapid.T) {
		requireSameLog := func(want, got, tolerance float64) {
			require.InDelta(t, math.Log(want), math.Log(got), tolerance*max(1, math.Abs(math.Log(want))))
		}
		n := rapid.IntRange(4, 12).Draw(t, "n")
		a := rapid.SliceOfN(value, n, n).Draw(t, "a")
		b := rapid.SliceOfN(value, n, n).Draw(t, "b")
		ratio := PairedRatio(a, b, 0.95)
		require.IsNonDecreasing(t, []float64{ratio.Lo, ratio.Center, ratio.Hi})

		inverse := PairedRatio(b, a, 0.95)
		requireSameLog(ratio.Center, 1/inverse.Center, 1e-9)
		requireSameLog(ratio.Lo, 1/inverse.Hi, 1e-9)

		for i := range n {
			machineSpeed := rapid.Float64Range(0.01, 100).Draw(t, "machine speed")
			a[i] *= machineSpeed
			b[i] *= machineSpeed
		}
		scaled := PairedRatio(a, b, 0.95)
		requireSameLog(ratio.Center, scaled.Center, 1e-9)
		requireSameLog(ratio.Hi, scaled.Hi, 1e-6)
	})
}

// The expected interval agrees with R's wilcox.test(x, conf.int=TRUE, exact=FALSE), and with the
// exact table, which excludes 13 Walsh averages at each end for 12 values at 95%.
func TestHodgesLehmann(t *testing.T) {
	var values []float64
	for i := range 12 {
		values = append(values, float64(i))
	}
	e := hodgesLehmann(values, 0.95)
	assert.Equal(t, Estimate{Center: 5.5, Lo: 3, Hi: 8, Confidence: 0.95, N: 12}, e)

	values[11] = 1e9
	withOutlier := hodgesLehmann(values, 0.95)
	assert.InDelta(t, e.Center, withOutlier.Center, 1, "an outlier moved the center")
	assert.InDelta(t, e.Hi, withOutlier.Hi, 2, "an outlier moved the upper bound")
}

// The interval contains the true center at least as often as its confidence level says, also at the
// high level that many simultaneous comparisons need.
func TestHodgesLehmannCoverage(t *testing.T) {
	const runs = 10000
	for _, confidence := range []float64{0.95, 0.997} {
		r := rand.New(rand.NewPCG(8, 1))
		missed := 0
		for range runs {
			values := make([]float64, minSignedRankRepetitions)
			for i := range values {
				values[i] = r.NormFloat64()
			}
			if e := hodgesLehmann(values, confidence); e.Lo > 0 || e.Hi < 0 {
				missed++
			}
		}
		assert.LessOrEqual(t, float64(missed)/runs, 1-confidence, "confidence %v", confidence)
		assert.Positive(t, missed, "the intervals for confidence %v are far too wide", confidence)
	}
}
