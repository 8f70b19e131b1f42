package stats

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestInverseTrigamma(t *testing.T) {
	got := trigamma(1)
	assert.LessOrEqual(t, math.Abs(got-math.Pi*math.Pi/6), 1e-12, "trigamma(1) = %v", got)
	for _, y := range []float64{0.2, 1, 3.5, 40, 1000} {
		got := inverseTrigamma(trigamma(y))
		assert.LessOrEqual(t, math.Abs(got/y-1), 1e-6, "inverse of trigamma(%v) is %v", y, got)
	}
}

// TestPairedRatiosHoldTogether simulates runs of sixteen variants without any difference. At most 5 % of
// them may have an interval without 1, whether all have the same noise or some have five times as much.
func TestPairedRatiosHoldTogether(t *testing.T) {
	const runs, variants, repetitions = 2000, 16, 8
	for name, noise := range map[string]func(i int) float64{
		"equal noise": func(int) float64 { return 0.05 },
		"two noisy":   func(i int) float64 { return map[bool]float64{true: 0.25, false: 0.05}[i < 2] },
		"all differ":  func(i int) float64 { return 0.01 * float64(1+i) },
	} {
		r := rand.New(rand.NewPCG(9, 2))
		wrong, width, alone := 0, 0.0, 0.0
		for range runs {
			var baseline []float64
			values := make([][]float64, variants)
			for range repetitions {
				machine := math.Exp(0.2 * r.NormFloat64())
				baseline = append(baseline, machine*math.Exp(0.03*r.NormFloat64()))
				for i := range values {
					values[i] = append(values[i], machine*math.Exp(noise(i)*r.NormFloat64()))
				}
			}
			outside := false
			for i, e := range PairedRatios(values, baseline, Confidence) {
				outside = outside || e.Lo > 1 || e.Hi < 1
				single := PairedRatio(values[i], baseline, PerComparisonConfidence(Confidence, variants))
				width, alone = width+math.Log(e.Hi/e.Lo), alone+math.Log(single.Hi/single.Lo)
			}
			if outside {
				wrong++
			}
		}
		share := float64(wrong) / runs
		t.Logf("%s: %.1f %% of runs name a false difference; intervals are %.2f times as wide as alone", name, 100*share, width/alone)
		if share > 0.06 { // 0.05 and two standard errors
			t.Errorf("%s: %.1f %% of runs name a false difference", name, 100*share)
		}
		if name == "equal noise" && width > 0.8*alone {
			t.Errorf("%s: intervals are %.2f times as wide as alone", name, width/alone)
		}
	}
}

// TestPairedRatiosOfFew: what has too few blocks has no interval, and two variants are judged alone.
func TestPairedRatiosOfFew(t *testing.T) {
	base := []float64{1, 1, 1, 1, 1}
	one, other := []float64{2, 2.1, 1.9, 2, 2.05}, []float64{1, 2, 1}
	got := PairedRatios([][]float64{one, other}, base, Confidence)
	want := PairedRatio(one, base, PerComparisonConfidence(Confidence, 2))
	require.True(t, near(got[0].Lo, want.Lo, 1e-9), "%+v, want %+v and none", got, want)
	require.True(t, near(got[0].Hi, want.Hi, 1e-9), "%+v, want %+v and none", got, want)
	require.False(t, got[1].HasInterval(), "%+v, want %+v and none", got, want)
}
