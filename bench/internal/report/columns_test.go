package report

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

func TestFsyncsExplainBatching(t *testing.T) {
	isShown := func(c column) bool { return c.Key == results.MetricFsyncs && c.section == "" }
	for axis, want := range map[string]bool{"batching": true, "lanes": false} {
		r := reportOfVariants(axis, axis+"=a", axis+"=b")
		assert.False(t, slices.ContainsFunc(shownColumns(r), isShown), "%s without a WAL", axis)
		r.Summary.Variants[0].Metrics[results.MetricFsyncs] = stats.Estimate{Center: 0.2, N: 4}
		assert.Equal(t, want, slices.ContainsFunc(shownColumns(r), isShown), axis)
	}
}

func TestManyConditionsBecomeSubheadings(t *testing.T) {
	r := reportOfVariants("nodes clients link-delay disk-delay",
		"nodes=3 clients=1 link-delay=0s disk-delay=0s", "nodes=5 clients=2 link-delay=1ms disk-delay=1ms")
	assert.Equal(t, []string{"nodes=3 clients=1 link-delay=0s disk-delay=0s"}, variantsTable(r, 10).Rows[0])
}
