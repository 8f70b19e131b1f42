package stats

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

// Several workloads add up to more repetitions, among which a single outlier is weaker evidence.
func TestOutlierCountsAdd(t *testing.T) {
	steady := slices.Repeat([]float64{100}, 20)
	withOutlier := slices.Concat(steady[1:], []float64{50})

	counts := CountOutliers(withOutlier, steady)
	counts.Add(CountOutliers(steady, withOutlier))
	counts.Add(CountOutliers(steady, steady))
	assert.Equal(t, OutlierCounts{Variant: 1, Baseline: 1, Repetitions: 60}, counts)
}
