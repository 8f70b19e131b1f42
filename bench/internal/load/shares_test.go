package load

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// The type of an operation and the size of its value are drawn independently, so their shares multiply.
func TestRarestClassShare(t *testing.T) {
	for name, tt := range map[string]struct {
		readRatio, largeRatio float64
		want                  float64
	}{
		"only small puts":     {want: 1},
		"few gets":            {readRatio: 0.2, want: 0.2},
		"few large values":    {largeRatio: 0.1, want: 0.1},
		"large gets are rare": {readRatio: 0.2, largeRatio: 0.1, want: 0.02},
		"small puts are rare": {readRatio: 0.8, largeRatio: 0.9, want: 0.02},
	} {
		c := Config{ReadRatio: tt.readRatio, Large: LargeValues{Size: 1 << 20, Ratio: tt.largeRatio}}
		assert.InDelta(t, tt.want, c.rarestClassShare(), 1e-9, name)
	}
}
