package phrase

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis/answer"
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
