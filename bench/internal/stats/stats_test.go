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

func near(a, b, tolerance float64) bool { return math.Abs(a-b) <= tolerance*max(1, math.Abs(b)) }

func TestMedianInterval(t *testing.T) {
	nan := math.NaN()
	for _, tt := range []struct {
		values []float64
		want   Estimate
	}{
		{nil, Estimate{}},
		{[]float64{nan}, Estimate{}},
		{[]float64{5}, Estimate{Center: 5, N: 1}},
		{[]float64{3, 1, 2}, Estimate{Center: 2, N: 3}},
		{[]float64{3, 1, 2, 10}, Estimate{Center: 2.5, Lo: 1, Hi: 10, Confidence: 0.875, N: 4}},
		{[]float64{3, 1, nan, 2, 10, 4, math.Inf(1)}, Estimate{Center: 3, Lo: 1, Hi: 10, Confidence: 0.9375, N: 5}},
		{[]float64{6, 5, 4, 3, 2, 1}, Estimate{Center: 3.5, Lo: 1, Hi: 6, Confidence: 0.96875, N: 6}},
		// Order statistics 2 and 9 of 10: 1 - 2*(1+10)/1024.
		{[]float64{1, 2, 3, 4, 5, 6, 7, 8, 9, 10}, Estimate{Center: 5.5, Lo: 2, Hi: 9, Confidence: 1 - 22.0/1024, N: 10}},
	} {
		got := MedianInterval(tt.values, 0.95)
		if !near(got.Confidence, tt.want.Confidence, 1e-12) {
			t.Errorf("%v: confidence %v, want %v", tt.values, got.Confidence, tt.want.Confidence)
		}
		if got.Confidence = tt.want.Confidence; got != tt.want {
			t.Errorf("%v: %+v, want %+v", tt.values, got, tt.want)
		}
	}
}

// TestMedianIntervalIsBenchstats: the same numbers as benchstat prints.
func TestMedianIntervalIsBenchstats(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		values := rapid.SliceOfN(rapid.Float64Range(-1e9, 1e9), 6, 40).Draw(t, "values")
		before := slices.Clone(values)
		got := MedianInterval(values, 0.95)
		require.True(t, slices.Equal(before, values), "the sample was changed")
		s := benchmath.AssumeNothing.Summary(benchmath.NewSample(values, &benchmath.DefaultThresholds), 0.95)
		want := (Estimate{Center: s.Center, Lo: s.Lo, Hi: s.Hi, Confidence: s.Confidence, N: len(before)})
		require.Equal(t, want, got, "%+v, benchstat has %+v", got, want)
	})
}

func TestPairedRatio(t *testing.T) {
	e := math.E
	// Logs of the ratios are 1, 2, 3, 4: mean 2.5, s = 1.290994, t(3, 97.5 %) = 3.182446.
	got := PairedRatio([]float64{e, 2 * e * e, 3 * e * e * e, e * e * e * e}, []float64{1, 2, 3, 1}, 0.95)
	half := 3.182446 * 1.290994 / 2
	assert.True(t, near(got.Center, math.Exp(2.5), 1e-9))
	assert.True(t, near(got.Lo, math.Exp(2.5-half), 1e-5))
	assert.True(t, near(got.Hi, math.Exp(2.5+half), 1e-5))
	assert.EqualValues(t, 4, got.N)
	assert.EqualValues(t, 0.95, got.Confidence)
	nan := math.NaN()
	got = PairedRatio([]float64{2, nan, 2, 0, 2, 9}, []float64{1, 1, 1, 1, 1, math.Inf(1), 5}, 0.95)
	assert.Equal(t, (Estimate{Center: 2, N: 3}), got, "3 blocks in common")
	if got = PairedRatio(nil, []float64{1}, 0.95); got != (Estimate{}) {
		t.Errorf("none in common: %+v", got)
	}
}

// TestPairedRatioProperties: a block's factor cancels, swapping inverts.
func TestPairedRatioProperties(t *testing.T) {
	figure := rapid.Float64Range(1e-3, 1e9)
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(4, 12).Draw(t, "n")
		a, b := rapid.SliceOfN(figure, n, n).Draw(t, "a"), rapid.SliceOfN(figure, n, n).Draw(t, "b")
		r, back := PairedRatio(a, b, 0.95), PairedRatio(b, a, 0.95)
		require.True(t, near(math.Log(r.Center), -math.Log(back.Center), 1e-9), "%+v and %+v", r, back)
		require.True(t, near(math.Log(r.Lo), -math.Log(back.Hi), 1e-9), "%+v and %+v", r, back)
		require.LessOrEqual(t, r.Lo, r.Center, "%+v", r)
		require.GreaterOrEqual(t, r.Hi, r.Center, "%+v", r)
		for i := range n {
			f := rapid.Float64Range(0.01, 100).Draw(t, "factor")
			a[i] *= f
			b[i] *= f
		}
		if again := PairedRatio(a, b, 0.95); !near(math.Log(again.Center), math.Log(r.Center), 1e-9) ||
			!near(math.Log(again.Hi), math.Log(r.Hi), 1e-6) {
			t.Fatalf("a slow block changed %+v to %+v", r, again)
		}
	})
}

// A difference is proven if the interval excludes 1, however small it is.
func TestVerdict(t *testing.T) {
	of := func(lo, center, hi float64) Estimate {
		return Estimate{Center: center, Lo: lo, Hi: hi, Confidence: 0.95, N: 5}
	}
	for _, tt := range []struct {
		ratio       Estimate
		more, fewer Verdict // higher is better, lower is better
		farthest    float64
	}{
		{of(1.001, 1.005, 1.01), Better, Worse, 1.01},
		{of(0.5, 0.8, 0.99), Worse, Better, 2},
		{of(0.9, 1.1, 1.3), Inconclusive, Inconclusive, 1.3},
		{of(0.8, 0.9, 1.01), Inconclusive, Inconclusive, 1.25},
		{of(0.95, 1, 1.1), Equivalent, Equivalent, 1.1},
		{of(1, 1, 1), Equivalent, Equivalent, 1},
		{Estimate{Center: 5, N: 3}, Inconclusive, Inconclusive, math.Inf(1)},
	} {
		assert.Equal(t, tt.more, tt.ratio.Verdict(HigherIsBetter), "%+v", tt.ratio)
		assert.Equal(t, tt.fewer, tt.ratio.Verdict(LowerIsBetter), "%+v, lower is better", tt.ratio)
		assert.Equal(t, tt.more == Better || tt.more == Worse, tt.ratio.Significant(), "%+v", tt.ratio)
		assert.InDelta(t, tt.farthest, min(tt.ratio.MaxFactor(), 1e9), max(0, tt.farthest-1e9), "%+v", tt.ratio)
	}
}

// TestSignedRanks against R: wilcox.test(x, conf.int=TRUE, exact=FALSE) and its exact table for 12 values at 95 %,
// which leaves out 13 means at each end.
func TestSignedRanks(t *testing.T) {
	var values []float64
	for i := range 12 {
		values = append(values, float64(i))
	}
	e := hodgesLehmann(values, 0.95)
	assert.Equal(t, Estimate{Center: 5.5, Lo: 3, Hi: 8, Confidence: 0.95, N: 12}, e)
	values[11] = 1e9
	moved := hodgesLehmann(values, 0.95)
	assert.InDelta(t, e.Center, moved.Center, 1, "an outlier moves the centre")
	assert.InDelta(t, e.Hi, moved.Hi, 2, "an outlier moves the end")
}

// TestSignedRanksCover: the interval holds the truth as often as it says, for one comparison and for many.
func TestSignedRanksCover(t *testing.T) {
	for _, confidence := range []float64{0.95, 0.997} {
		r, missed := rand.New(rand.NewPCG(8, 1)), 0
		const runs = 10000
		for range runs {
			values := make([]float64, minSignedRankRepetitions)
			for i := range values {
				values[i] = r.NormFloat64()
			}
			if e := hodgesLehmann(values, confidence); e.Lo > 0 || e.Hi < 0 {
				missed++
			}
		}
		assert.LessOrEqual(t, float64(missed)/runs, 1-confidence, "at %v", confidence)
		assert.Positive(t, missed, "at %v intervals are far too wide", confidence)
	}
}

func TestWarning(t *testing.T) {
	assert.Equal(t, "it takes 4 valid repetitions, not 3", SampleSizeWarning(3))
	assert.Equal(t, "", SampleSizeWarning(4))
}

// TestCriticalValues against tables of Student's t.
func TestCriticalValues(t *testing.T) {
	for _, tt := range []struct {
		degrees int
		want    float64
	}{{3, 3.1824}, {4, 2.7764}, {9, 2.2622}, {30, 2.0423}} {
		got := tCriticalValue(float64(tt.degrees), 0.95)
		assert.LessOrEqual(t, math.Abs(got-tt.want), 1e-4, "t(%d): %.4f, want %.4f", tt.degrees, got, tt.want)
	}
}

// Several loads have more starts than one, and so prove less by a single slow one.
func TestSlowStartsOfSeveralLoads(t *testing.T) {
	even := slices.Repeat([]float64{100}, 20)
	late := slices.Concat(even[1:], []float64{50})
	s := CountOutliers(late, even)
	s.Add(CountOutliers(even, late))
	s.Add(CountOutliers(even, even))
	assert.Equal(t, OutlierCounts{Variant: 1, Baseline: 1, Repetitions: 60}, s)
}

// The jackknife of a geometric mean has a known value: the t-interval of the logarithms.
func TestJackknife(t *testing.T) {
	logs := []float64{0.1, 0.5, 0.2, 0.4}
	const sum = 1.2
	var without []float64
	for _, x := range logs {
		without = append(without, math.Exp((sum-x)/3))
	}
	got := Jackknife(math.Exp(sum/4), without, 0.95)
	const halfWidth = 3.182446 * 0.182574 / 2 // Student's t for 3 degrees of freedom, times the standard error
	assert.InDelta(t, math.Exp(0.3-halfWidth), got.Lo, 1e-5)
	assert.InDelta(t, math.Exp(0.3+halfWidth), got.Hi, 1e-5)
}
