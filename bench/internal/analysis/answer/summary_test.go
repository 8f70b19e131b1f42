package answer_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/stats"
)

func TestPercentileNeedsTenSlowerRequests(t *testing.T) {
	for quantile, needed := range map[float64]uint64{0.5: 20, 0.99: 1000, 0.999: 10_000, 1: 1} {
		assert.True(t, answer.HasSamplesFor(quantile, needed), quantile)
		assert.False(t, answer.HasSamplesFor(quantile, needed-1), quantile)
	}
}

func TestStatus(t *testing.T) {
	for want, tt := range map[string]struct {
		variant answer.VariantSummary
		worked  bool
	}{
		"ok":         {variant: answer.VariantSummary{Trials: 1}, worked: true},
		"overloaded": {variant: answer.VariantSummary{Trials: 1, Overloaded: true}, worked: true},
		"failed":     {variant: answer.VariantSummary{Trials: 1, Overloaded: true, Failed: true}},
		"unmeasured": {},
	} {
		assert.Equal(t, want, tt.variant.Status())
		assert.Equal(t, tt.worked, tt.variant.Worked(), want)
	}
}

func TestWorstControl(t *testing.T) {
	narrow := throughput(0.99, 1.01)
	wide := throughput(0.5, 1.5)
	differing := throughput(1.1, 1.2)
	single := answer.Comparison{Ratio: stats.Estimate{Center: 3, N: 1}}
	assert.Equal(t, &wide, answer.WorstControl([]answer.Comparison{narrow, wide, single}))
	assert.Equal(t, &differing, answer.WorstControl([]answer.Comparison{wide, differing}))
	assert.Nil(t, answer.WorstControl([]answer.Comparison{single}))
}
