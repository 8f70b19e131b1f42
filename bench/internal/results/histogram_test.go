package results

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/load"
)

// TestHistogramMatchesFullPrecision merges two different trials, passes the result through JSON, and
// compares it with the full-precision histogram of both.
func TestHistogramMatchesFullPrecision(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	all := load.NewHistogram()
	var parts []*Histogram
	for _, median := range []float64{1e6, 5e6} {
		h := load.NewHistogram()
		for range 50_000 {
			h.Record(time.Duration(median*math.Exp(random.NormFloat64())), 1)
		}
		all.Add(h)
		parts = append(parts, NewHistogram(h, 0))
	}
	data, err := json.Marshal(MergeHistograms(parts...))
	require.NoError(t, err)
	assert.Less(t, len(data), 8<<10)
	var d Histogram
	require.NoError(t, json.Unmarshal(data, &d))

	assert.EqualValues(t, 100_000, d.Count())
	assert.EqualValues(t, all.Max(), d.Quantile(1))
	for _, p := range []float64{1, 50, 90, 99, 99.9} {
		assert.InEpsilon(t, all.ValueAtPercentile(p), int64(d.Quantile(p/100)), 0.01, "p%v", p)
	}
	p50 := time.Duration(all.ValueAtPercentile(50))
	p90 := time.Duration(all.ValueAtPercentile(90))
	assert.InDelta(t, 0.4, d.Share(p50, p90), 0.001)
	assert.InDelta(t, 1, d.Share(0, math.MaxInt64), 1e-9)
}

func TestHistogramCountsFailuresInQuantiles(t *testing.T) {
	h := load.NewHistogram()
	assert.Zero(t, NewHistogram(h, 0).Quantile(0.5))

	h.Record(time.Millisecond, 990)
	d := NewHistogram(h, 10)
	assert.InEpsilon(t, time.Millisecond, d.Quantile(0.99), 0.001)
	assert.EqualValues(t, FailedLatencyNs, d.Quantile(0.991))
	assert.InDelta(t, 1, d.Share(0, 2*time.Millisecond), 1e-9)
}

func TestCorruptBucketsAreRejected(t *testing.T) {
	for _, text := range []string{"12", "-1:3", "5:0", "5:x"} {
		assert.ErrorContains(t, new(Buckets).UnmarshalText([]byte(text)), text)
	}
}
