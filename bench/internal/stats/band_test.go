package stats

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A band covers the shape of a curve at about its confidence level, however much the machine drifts.
func TestBandCoverage(t *testing.T) {
	const runs = 1000
	random := rand.New(rand.NewPCG(1, 2))
	truth := []float64{10, 40, 80, 100, 95}
	drift := []float64{0.5, 1, 2} // their geometric mean is 1
	covered := 0
	width := 0.0
	for range runs {
		points := make([][]float64, len(truth))
		for i := range truth {
			for _, speed := range drift {
				points[i] = append(points[i], truth[i]*speed*math.Exp(0.03*random.NormFloat64()))
			}
		}
		for i, e := range Band(points, Confidence) {
			if e.Lo <= truth[i] && truth[i] <= e.Hi {
				covered++
			}
			width += math.Log(e.Hi / e.Lo)
		}
	}
	intervals := float64(runs * len(truth))
	assert.InDelta(t, Confidence, float64(covered)/intervals, 0.03)
	assert.Less(t, width/intervals, 0.12)
}

func TestBandNeedsCompleteRepetitions(t *testing.T) {
	band := Band([][]float64{{1, 1000, 4, 7}, {2, math.NaN(), 8}}, Confidence)
	require.Len(t, band, 2)
	assert.InDelta(t, 2, band[0].Center, 1e-9)
	assert.Equal(t, 2, band[0].N)

	assert.Nil(t, Band([][]float64{{1, 2}, {1, 0}}, Confidence))
	assert.Nil(t, Band([][]float64{{1, 2}}, Confidence))
}
