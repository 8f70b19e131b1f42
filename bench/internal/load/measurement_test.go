package load

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A measurement survives the JSON encoding between processes, including every histogram bucket.
func TestMeasurementJSONRoundTrip(t *testing.T) {
	for _, rate := range []float64{0, 500} {
		synctest.Test(t, func(t *testing.T) {
			c := testPlan()
			c.Rate = rate
			c.ReadRatio = 0.5
			c.SampledKeys = 10
			c.MaxCompletions = 1 << 20
			c.Warmup = 50 * time.Millisecond
			c.Duration = 200 * time.Millisecond
			c.Interval = 100 * time.Millisecond
			want, err := Run(t.Context(), c, newFakeTarget(fixedLatency(3*time.Millisecond)), Hooks{})
			require.NoError(t, err)
			data, err := json.Marshal(want)
			require.NoError(t, err)
			var got Measurement
			require.NoError(t, json.Unmarshal(data, &got))
			require.NotZero(t, got.Operations)
			assert.Empty(t, cmp.Diff(want, &got, cmpopts.IgnoreUnexported(Measurement{})))
			for tag, h := range want.counts.byTag {
				assert.Equal(t, h, got.counts.byTag[tag], tag)
			}
		})
	}
}
