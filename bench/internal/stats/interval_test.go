package stats

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/perf/benchmath"
	"pgregory.net/rapid"
)

func TestMedianInterval(t *testing.T) {
	nan := math.NaN()
	for _, tt := range []struct {
		values []float64
		want   Estimate
	}{
		{values: nil, want: Estimate{}},
		{values: []float64{nan}, want: Estimate{}},
		{values: []float64{5}, want: Estimate{Center: 5, N: 1}},
		{values: []float64{3, 1, 2}, want: Estimate{Center: 2, N: 3}},
		{values: []float64{3, 1, 2, 10}, want: Estimate{Center: 2.5, Lo: 1, Hi: 10, Confidence: 0.875, N: 4}},
		{
			values: []float64{3, 1, nan, 2, 10, 4, math.Inf(1)},
			want:   Estimate{Center: 3, Lo: 1, Hi: 10, Confidence: 0.9375, N: 5},
		},
		{values: []float64{6, 5, 4, 3, 2, 1}, want: Estimate{Center: 3.5, Lo: 1, Hi: 6, Confidence: 0.96875, N: 6}},
		{
			// The 2nd and 9th order statistics of 10 have a confidence of 1 - 2*(1+10)/1024.
			values: []float64{1, 2, 3, 4, 5, 6, 7, 8, 9, 10},
			want:   Estimate{Center: 5.5, Lo: 2, Hi: 9, Confidence: 1 - 22.0/1024, N: 10},
		},
	} {
		got := MedianInterval(tt.values, 0.95)
		assert.InDelta(t, tt.want.Confidence, got.Confidence, 1e-12, "confidence of %v", tt.values)
		got.Confidence = tt.want.Confidence
		assert.Equal(t, tt.want, got, "values %v", tt.values)
	}
}

func TestMedianIntervalMatchesBenchstat(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		values := rapid.SliceOfN(rapid.Float64Range(-1e9, 1e9), 6, 40).Draw(t, "values")
		original := slices.Clone(values)
		got := MedianInterval(values, 0.95)
		require.Equal(t, original, values, "MedianInterval modified its argument")

		s := benchmath.AssumeNothing.Summary(benchmath.NewSample(values, &benchmath.DefaultThresholds), 0.95)
		require.Equal(t, Estimate{Center: s.Center, Lo: s.Lo, Hi: s.Hi, Confidence: s.Confidence, N: len(values)}, got)
	})
}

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

// For a geometric mean, the jackknife interval equals the t-interval of the logarithms.
func TestJackknife(t *testing.T) {
	logs := []float64{0.1, 0.5, 0.2, 0.4}
	const sum = 1.2
	var leaveOneOut []float64
	for _, x := range logs {
		leaveOneOut = append(leaveOneOut, math.Exp((sum-x)/3))
	}
	got := Jackknife(math.Exp(sum/4), leaveOneOut, 0.95)

	const halfWidth = 3.182446 * 0.182574 / 2 // t with 3 degrees of freedom, times the standard error
	assert.InDelta(t, math.Exp(0.3-halfWidth), got.Lo, 1e-5)
	assert.InDelta(t, math.Exp(0.3+halfWidth), got.Hi, 1e-5)
}

// The expected values are from a table of Student's t-distribution.
func TestTCriticalValue(t *testing.T) {
	for df, want := range map[float64]float64{3: 3.1824, 4: 2.7764, 9: 2.2622, 30: 2.0423} {
		assert.InDelta(t, want, tCriticalValue(df, 0.95), 1e-4, "%v degrees of freedom", df)
	}
}
