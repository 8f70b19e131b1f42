package phrase

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestValueSizes(t *testing.T) {
	for _, tt := range []struct{ large, ratio, want string }{
		{large: "1MiB", ratio: "0.02", want: "256 B values (98%) and 1 MiB values (2%)"},
		{large: "1MiB", ratio: "0.001", want: "256 B values (99.9%) and 1 MiB values (0.1%)"},
		{large: "1MiB", ratio: "1", want: "1 MiB values"},
		{large: "1MiB", ratio: "0", want: "256 B values"},
		{large: "0", ratio: "0.01", want: "256 B values"},
	} {
		config := map[string]string{"value-size": "256", "large-value-size": tt.large, "large-value-ratio": tt.ratio}
		assert.Equal(t, tt.want, ValueSizes(config))
	}
}
