package stats

import (
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestInverseTrigamma(t *testing.T) {
	assert.InDelta(t, math.Pi*math.Pi/6, trigamma(1), 1e-12)
	for _, y := range []float64{0.2, 1, 3.5, 40, 1000} {
		assert.InEpsilon(t, y, inverseTrigamma(trigamma(y)), 1e-6)
	}
}
