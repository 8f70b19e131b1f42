package phrase

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSuggestedDuration(t *testing.T) {
	for seconds, want := range map[float64]string{0.02: "100ms", 1.6: "1.6s", 2.083837588: "2.1s", 100: "1m40s"} {
		assert.Equal(t, want, SuggestedDuration(seconds).String())
	}
}
