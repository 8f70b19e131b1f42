package setting

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestNumbersTakeDecimalSuffixes(t *testing.T) {
	var config struct {
		Int   int32   `setting:"int" usage:"a count"`
		Uint  uint64  `setting:"uint" usage:"a count"`
		Float float64 `setting:"float" usage:"a rate"`
	}
	for _, s := range List(&config) {
		for text, want := range map[string]string{
			"10k": "10000", "10K": "10000", "1.001k": "1001", "0.5k": "500", "4.1M": "4100000", "2G": "2000000000",
		} {
			assert.NoError(t, s.Set(text))
			assert.Equal(t, want, s.String(), "%s=%s", s.Name, text)
		}
		for _, text := range []string{"k", "1m", "1kk", "1KiB", "1e3k"} {
			assert.Error(t, s.Set(text), "%s=%s", s.Name, text)
		}
		assert.Equal(t, s.Name == "float", s.Set("1.0005k") == nil, "a fraction for %s", s.Name)
		assert.Equal(t, s.Name != "int", s.Set("3G") == nil, "an overflow of %s", s.Name)
	}
}
