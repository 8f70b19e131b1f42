package profile

import (
	"bytes"
	"testing"

	"github.com/google/pprof/profile"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The runtime marks a mapping as symbolized only if a sample refers to it.
func TestDifferenceFromEmptyProfileNeedsNoBinary(t *testing.T) {
	snapshot := func(samples ...*profile.Sample) []byte {
		delay := &profile.ValueType{Type: "delay", Unit: "nanoseconds"}
		p := &profile.Profile{
			SampleType: []*profile.ValueType{delay},
			PeriodType: delay,
			Sample:     samples,
			Mapping:    []*profile.Mapping{{ID: 1, File: "raftkv", HasFunctions: len(samples) > 0}},
		}
		var data bytes.Buffer
		require.NoError(t, p.Write(&data))
		return data.Bytes()
	}
	data, err := subtract(snapshot(&profile.Sample{Value: []int64{1}}), snapshot(), "delay")
	require.NoError(t, err)
	delta, err := profile.ParseData(data)
	require.NoError(t, err)
	assert.True(t, delta.Mapping[0].HasFunctions)
}
