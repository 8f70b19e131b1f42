package stats

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/internal/testutil"
)

func TestSummaryOfAverage(t *testing.T) {
	nan := math.NaN()
	for _, tt := range []struct {
		values []float64
		want   Estimate
	}{
		{values: nil},
		{values: []float64{nan}},
		{values: []float64{2, nan, 8}, want: Estimate{Center: 4, Lo: 2, Hi: 8, Confidence: 0.5, N: 2}},
		{values: []float64{0, 1, 9}, want: Estimate{Hi: 9, Confidence: 0.75, N: 3}},
		{values: []float64{1, 2, 8, 16}, want: Estimate{Center: 4, Lo: 1, Hi: 16, Confidence: 0.875, N: 4}},
		// The binary logarithms have a standard error of 0.4472, and the critical value of t is 2.571.
		{values: []float64{2, 2, 2, 8, 8, 8}, want: Estimate{Center: 4, Lo: 1.803, Hi: 8.874, Confidence: 0.95, N: 6}},
	} {
		fields := func(e Estimate) []float64 { return []float64{e.Center, e.Lo, e.Hi, e.Confidence, float64(e.N)} }
		assert.InDeltaSlice(t, fields(tt.want), fields(Average(tt.values).Summary(0.95)), 0.001, "%v", tt.values)
	}
}

func TestWeightedMean(t *testing.T) {
	assert.Equal(t, 2.0, WeightedMean([]float64{1, math.NaN(), 5}, []float64{3, 100, 1}).Value)

	// With equal weights, the standard error is 0.4472, and the critical value of t is 2.571.
	e := WeightedMean([]float64{0, 0, 0, 2, 2, 2}, []float64{7, 7, 7, 7, 7, 7}).Summary(0.95)
	assert.InDeltaSlice(t, []float64{0, 1, 2.15}, []float64{e.Lo, e.Center, e.Hi}, 0.001)
}

// The mean latencies of two identical closed loops differ significantly in at most 5% of the runs,
// although the machine drifts and a slow trial weighs less than a fast one.
func TestWeightedMeanErrorRate(t *testing.T) {
	const runs = 2000
	r := rand.New(rand.NewPCG(3, 2))
	for _, repetitions := range []int{4, 8} {
		falsePositives := 0
		for range runs {
			var latencies, requests [2][]float64
			for range repetitions {
				drift := 0.3 * r.NormFloat64()
				for i := range latencies {
					latency := math.Exp(drift + 0.1*r.NormFloat64())
					latencies[i] = append(latencies[i], latency)
					requests[i] = append(requests[i], 1000/latency)
				}
			}
			ratio := WeightedMean(latencies[0], requests[0]).Over(WeightedMean(latencies[1], requests[1]))
			if ratio.Interval(Confidence).ExcludesOne() {
				falsePositives++
			}
		}
		assert.LessOrEqual(t, float64(falsePositives)/runs, 0.06, repetitions) // 0.05 plus two standard errors
	}
}

func ratiosOfAverages(variants [][]float64, baseline []float64, confidence float64) []Estimate {
	var ratios []Statistic
	reference := Average(baseline)
	for _, values := range variants {
		ratios = append(ratios, Average(values).Over(reference))
	}
	return Intervals(ratios, confidence)
}

// In simulated runs of 16 identical variants, at most 5% of the runs have any significant
// difference, whether or not the variants are equally noisy.
func TestIntervalsFamilywiseErrorRate(t *testing.T) {
	const (
		runs        = 2000
		variants    = 16
		repetitions = 8
	)
	for _, tt := range testutil.FewIfShort(t, []struct {
		name  string
		noise func(variant int) float64
		// maxRelativeWidth limits the width of the intervals relative to plain t-intervals.
		maxRelativeWidth float64
	}{
		{name: "equal noise", noise: func(int) float64 { return 0.05 }, maxRelativeWidth: 0.8},
		{name: "two noisy variants", noise: func(variant int) float64 {
			if variant < 2 {
				return 0.25
			}
			return 0.05
		}},
		{name: "all different", noise: func(variant int) float64 { return 0.01 * float64(1+variant) }},
	}) {
		t.Run(tt.name, func(t *testing.T) {
			r := rand.New(rand.NewPCG(9, 2))
			falsePositives := 0
			var moderatedWidth, plainWidth float64
			for range runs {
				var baseline []float64
				values := make([][]float64, variants)
				for range repetitions {
					machineSpeed := math.Exp(0.2 * r.NormFloat64())
					baseline = append(baseline, machineSpeed*math.Exp(0.03*r.NormFloat64()))
					for i := range values {
						values[i] = append(values[i], machineSpeed*math.Exp(tt.noise(i)*r.NormFloat64()))
					}
				}

				significant := false
				for i, moderated := range ratiosOfAverages(values, baseline, Confidence) {
					significant = significant || moderated.ExcludesOne()
					plain := PairedRatio(values[i], baseline, PerComparisonConfidence(Confidence, variants))
					moderatedWidth += math.Log(moderated.Hi / moderated.Lo)
					plainWidth += math.Log(plain.Hi / plain.Lo)
				}
				if significant {
					falsePositives++
				}
			}

			errorRate := float64(falsePositives) / runs
			relativeWidth := moderatedWidth / plainWidth
			t.Logf("false positives in %.1f%% of runs; intervals are %.2fx as wide", 100*errorRate, relativeWidth)
			assert.LessOrEqual(t, errorRate, 0.06) // 0.05 plus two standard errors
			if tt.maxRelativeWidth > 0 {
				assert.LessOrEqual(t, relativeWidth, tt.maxRelativeWidth)
			}
		})
	}
}

// Two variants are too few for a prior, so each gets a plain t-interval if it has enough
// repetitions.
func TestIntervalsOfFewVariants(t *testing.T) {
	baseline := []float64{1, 1, 1, 1, 1}
	complete := []float64{2, 2.1, 1.9, 2, 2.05}
	tooShort := []float64{1, 2, 1}

	got := ratiosOfAverages([][]float64{complete, tooShort}, baseline, Confidence)
	want := PairedRatio(complete, baseline, PerComparisonConfidence(Confidence, 2))
	assert.InEpsilon(t, want.Lo, got[0].Lo, 1e-9)
	assert.InEpsilon(t, want.Hi, got[0].Hi, 1e-9)
	assert.False(t, got[1].HasInterval())
}
