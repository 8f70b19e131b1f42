package phrase

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// A limit is never rounded up to a size that exceeds it.
func TestFormatMaxSize(t *testing.T) {
	assert.Equal(t, "3.99 MiB", maxSize(4<<20-200))
	assert.Equal(t, "63.8 KiB", maxSize(64<<10-200))
	assert.Equal(t, "312 B", maxSize(312))
}

func TestAchievedRateIsNoMoreThanIsKnown(t *testing.T) {
	for want, e := range map[string]stats.Estimate{
		"it serves 211 of 500 ops/s":         {Center: 211},
		"it serves 66–379 of 500 ops/s":      {Center: 211, Lo: 66, Hi: 379, Scattered: true},
		"it serves at most 211 of 500 ops/s": {Center: 211, Optimistic: true},
	} {
		v := &answer.VariantSummary{Metrics: map[string]stats.Estimate{results.MetricThroughput: e}}
		v.Variant.Config = map[string]string{"rate": "500"}
		assert.Equal(t, want, AchievedRate(v))
	}
}

func TestAchievedRateNamesWhatFallsBehind(t *testing.T) {
	v := &answer.VariantSummary{Metrics: map[string]stats.Estimate{
		results.MetricThroughput: {Center: 1000},
		"large-put-ops/s":        {Center: 44},
		"large-get-ops/s":        {Center: 51},
	}}
	behind := func(op string, served, offered float64) answer.Overload {
		return answer.Overload{Operation: op, Overload: load.Overload{OfferedPerS: offered, ServedPerS: served}}
	}

	v.Overloads = []answer.Overload{behind("large-put", 43, 50), behind("large-get", 40, 50)}
	assert.Equal(t, "it serves 44 of 50 large puts per second and 40 of 50 large gets per second while the queue grows",
		AchievedRate(v))

	v.Overloads = []answer.Overload{behind(results.AllOperations, 900, 1000)}
	assert.Equal(t, "it serves 900 of 1k ops/s while the queue grows", AchievedRate(v))
}
