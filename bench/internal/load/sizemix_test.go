package load

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func parseMix(t *testing.T, text string) SizeMix {
	t.Helper()
	var mix SizeMix
	require.NoError(t, mix.UnmarshalText([]byte(text)))
	return mix
}

func TestSizeMixSyntax(t *testing.T) {
	for text, want := range map[string]string{
		"0":                          "0",
		"1024KiB":                    "1MiB",
		"100B-4096":                  "100-4KiB",
		"5-5":                        "5",
		"100:90+1KiB-2KiB:0.5+1MB:1": "100:90+1KiB-2KiB:0.5+1MB:1",
	} {
		assert.Equal(t, want, parseMix(t, text).String())
	}
	for text, want := range map[string]string{
		"":          "is not a size",
		"-1":        "is not a size",
		"1-2-3":     "is not a size",
		"9-1":       "write 1-9",
		"1-2GiB":    "exceeds the maximum 1GiB",
		"100:1":     "only one part",
		"100+200:1": "needs a weight above 0",
		"1:0+2:1":   "needs a weight above 0",
		"1:NaN+2:1": "needs a weight above 0",
		"1:Inf+2:1": "up to 2147483647",
	} {
		assert.ErrorContains(t, new(SizeMix).UnmarshalText([]byte(text)), want, text)
	}
	for text, want := range map[string]string{
		"x-5": "is not a number",
		"5-x": "is not a number",
		"0-5": "at least 1",
		"9-2": "write 2-9",
	} {
		assert.ErrorContains(t, new(ScanLength).UnmarshalText([]byte(text)), want, text)
	}
}

// Large values have one size, which exceeds all others.
func TestSplitLarge(t *testing.T) {
	for text, want := range map[string]LargeValues{
		"100:3+4KiB:1":      {Size: 4096, Ratio: 0.25},
		"4KiB:1+1-100:3":    {Size: 4096, Ratio: 0.25},
		"100:3+4KiB-8KiB:1": {},
		"1-8KiB:3+4KiB:1":   {},
	} {
		_, large, _ := parseMix(t, text).SplitLarge()
		assert.Equal(t, want, large, text)
	}
}

func TestKeysHaveTheSharesOfTheirSizes(t *testing.T) {
	c := testConfig()
	c.ValueSizes = parseMix(t, "10:80+100-199:19+40KiB:1")
	layout := c.sizeLayout()
	var small, medium, large, total int
	for key := range c.Keys {
		size := layout.sizeOf(key)
		total += size
		switch {
		case size == 10:
			small++
		case size >= 100 && size <= 199:
			medium += size
		case size == 40<<10:
			large++
		default:
			t.Fatalf("size %d is not part of the mix", size)
		}
	}
	assert.InDelta(t, 800, small, 1)
	assert.InEpsilon(t, 190*149.5, medium, 0.02)
	assert.Equal(t, 10, large)
	assert.InEpsilon(t, float64(c.DataSize(c.Keys)), total, 0.001)
}

// A remote load generator receives its configuration as JSON.
func TestConfigSurvivesJSON(t *testing.T) {
	full := testConfig()
	full.ValueSizes = parseMix(t, "10:2+100-199:1")
	full.ScanLength = ScanLength{Min: 2, Max: 7}
	full.KeySize = 23
	for _, c := range []Config{testConfig(), full} {
		data, err := json.Marshal(c)
		require.NoError(t, err)
		var decoded Config
		require.NoError(t, json.Unmarshal(data, &decoded))
		assert.Equal(t, c, decoded)
	}
}
