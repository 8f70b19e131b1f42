package stats

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestInterimAnalyses(t *testing.T) {
	var repetitions []int
	errorRate := 0.0
	for _, analysis := range InterimAnalyses(40) {
		repetitions = append(repetitions, analysis.Repetitions)
		errorRate += 1 - analysis.Confidence
	}
	assert.Equal(t, []int{8, 12, 20, 32, 40}, repetitions)
	assert.InDelta(t, 0.05, errorRate, 1e-12)

	onlyFinal := []InterimAnalysis{{Repetitions: 4, Confidence: 0.95}}
	assert.Equal(t, onlyFinal, InterimAnalyses(4))
}

// At most 5% of A/A comparisons are significant, even though each run stops at its first
// significant result. Without the correction, about 15% would be.
func TestEarlyStoppingFalsePositiveRate(t *testing.T) {
	if testing.Short() {
		t.Skip("skipped with -short because it simulates thousands of runs")
	}
	const runs = 2000
	r := rand.New(rand.NewPCG(3, 1))
	var corrected, uncorrected int // false positives
	for range runs {
		var a, b []float64
		var significant, naivelySignificant bool
		for _, analysis := range InterimAnalyses(60) {
			for len(a) < analysis.Repetitions {
				machineSpeed := math.Exp(0.1 * r.NormFloat64())
				a = append(a, machineSpeed*math.Exp(0.03*r.NormFloat64()))
				b = append(b, machineSpeed*math.Exp(0.03*r.NormFloat64()))
			}
			significant = significant || PairedRatio(a, b, analysis.Confidence).ExcludesOne()
			naivelySignificant = naivelySignificant || PairedRatio(a, b, Confidence).ExcludesOne()
		}
		if significant {
			corrected++
		}
		if naivelySignificant {
			uncorrected++
		}
	}
	assert.LessOrEqual(t, float64(corrected)/runs, 0.05)
	assert.GreaterOrEqual(t, uncorrected, 2*corrected, "the correction makes no difference, so the test shows nothing")
}
