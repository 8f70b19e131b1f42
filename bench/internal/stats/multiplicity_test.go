package stats

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLooks(t *testing.T) {
	looks := InterimAnalyses(40)
	repetitions, failed := []int{}, 0.0
	for _, l := range looks {
		repetitions, failed = append(repetitions, l.Repetitions), failed+1-l.Confidence
	}
	if len(looks) != 5 || repetitions[0] != 8 || repetitions[4] != 40 || math.Abs(failed-0.05) > 1e-12 {
		t.Errorf("%v, which fail in %.4f", looks, failed)
	}
	one := InterimAnalyses(4)
	require.Equal(t, 1, len(one), "a short run has the looks %v", one)
	require.Equal(t, (InterimAnalysis{4, 0.95}), one[0], "a short run has the looks %v", one)
}

// TestStoppingEarlyFindsNoFalseDifferences: of pairs with equal settings, at most 5 % are called
// different, although each run stops as soon as it can call them so. One look at the usual
// confidence after each of these numbers of blocks would do it in 15 %.
func TestStoppingEarlyFindsNoFalseDifferences(t *testing.T) {
	const pairs = 2000
	r := rand.New(rand.NewPCG(3, 1))
	different, naive := 0, 0
	for range pairs {
		var a, b []float64
		found, fooled := false, false
		for _, look := range InterimAnalyses(60) {
			for len(a) < look.Repetitions {
				machine := math.Exp(0.1 * r.NormFloat64())
				a, b = append(a, machine*math.Exp(0.03*r.NormFloat64())), append(b, machine*math.Exp(0.03*r.NormFloat64()))
			}
			outside := func(confidence float64) bool {
				e := PairedRatio(a, b, confidence)
				return e.Lo > 1 || e.Hi < 1
			}
			found, fooled = found || outside(look.Confidence), fooled || outside(Confidence)
		}
		if found {
			different++
		}
		if fooled {
			naive++
		}
	}
	if share := float64(different) / pairs; share > 0.05 {
		t.Errorf("%.1f %% of equal pairs are called different", 100*share)
	}
	if naive < 2*different { // else the test shows nothing
		t.Errorf("%d with looks, %d without", different, naive)
	}
}
