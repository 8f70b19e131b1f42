package phrase

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestValueSizes(t *testing.T) {
	for _, tt := range []struct{ large, ratio, want string }{
		{large: "1MiB", ratio: "0.02", want: "98% of the values have 256 B, and 2% have 1 MiB"},
		{large: "1MiB", ratio: "0.001", want: "99.9% of the values have 256 B, and 0.1% have 1 MiB"},
		{large: "1MiB", ratio: "1", want: "the values have 1 MiB"},
		{large: "1MiB", ratio: "0", want: "the values have 256 B"},
		{large: "0", ratio: "0.01", want: "the values have 256 B"},
	} {
		config := map[string]string{"value-size": "256", "large-value-size": tt.large, "large-value-ratio": tt.ratio}
		assert.Equal(t, tt.want, ValueSizes(config))
	}
}
