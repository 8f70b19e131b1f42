package experiment

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment/arithmetic"
	"raftlab/bench/internal/experiment/variant"
	"raftlab/kv/setting"
)

func expandFixed(t *testing.T, fixed string) (*Matrix, error) {
	t.Helper()
	e, err := Parse([]byte("name: x\nfixed: {"+fixed+"}"), "test.yaml", targets)
	require.NoError(t, err)
	return Expand(e)
}

func TestInvalidMixOfSizes(t *testing.T) {
	for fixed, want := range map[string]string{
		"think-time: 1ms, rate: 100":               "think-time=1ms has no effect without a closed loop",
		"large-value-ratio: 0.1":                   "large-value-ratio=0.1 has no effect without large-value-size",
		"large-value-size: 1KiB, value-size: 1MiB": "large-value-size=1KiB must be larger than value-size=1MiB",
		"large-value-size: 1MiB, keys: 1, op: get": "requires at least keys=2, one for each size, not keys=1",
		"large-value-size: 8MiB, chunking: none":   "an entry with large-value-size=8MiB does not fit into max-message-size",
	} {
		_, err := expandFixed(t, fixed)
		assert.ErrorContains(t, err, want)
	}
}

// The error must not point at a setting, such as max-message-size, that would not help.
func TestValuesAboveTheMaximumRequestSize(t *testing.T) {
	for _, fixed := range []string{
		"value-size: 64MiB",
		"value-size: 100MB",
		"value-size: 300MB",
		"value-size: 100MB, chunking: none",
		"value-size: 100MB, op: get",
		"large-value-size: 100MB",
	} {
		_, err := expandFixed(t, fixed)
		assert.ErrorContains(t, err, "exceeds 64MiB, the maximum of max-request-size; use smaller values", fixed)
	}
	_, err := expandFixed(t, "value-size: 63MiB")
	assert.NoError(t, err)
}

func TestSizingWithLargeValues(t *testing.T) {
	specOf := func(fixed string) *variant.Spec {
		m, err := expandFixed(t, fixed)
		require.NoError(t, err)
		return m.Variants[0].Spec()
	}
	// By default, the data set shrinks to about maxDataSize, but the clients remain.
	scaled := specOf("large-value-size: 4MiB")
	assert.InEpsilon(t, maxDataSize, float64(scaled.Load.DataSize(scaled.Load.Keys)), 0.1)
	assert.Equal(t, DefaultSettings(targets).Load.Clients, scaled.Load.Clients)

	// 100 of 10,000 keys are large, but few of the 1,000 clients have a large value at any time.
	without := arithmetic.LocalMemory(specOf("keys: 10000, clients: 1000")) / 3
	with := arithmetic.LocalMemory(specOf("keys: 10000, clients: 1000, large-value-size: 4MiB")) / 3
	assert.Greater(t, with-without, setting.Size(400<<20))
	assert.Less(t, with-without, setting.Size(1<<30))
}
