package answer_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// byMetric returns a comparison of "new" with "old" whose ratio has the given interval.
func byMetric(metric string, lo, hi float64) answer.Comparison {
	ratio := stats.Estimate{Center: (lo + hi) / 2, Lo: lo, Hi: hi, Confidence: stats.Confidence, N: 6}
	return answer.Comparison{
		Variant: "new", Baseline: "old", Metric: metric, Ratio: ratio, Verdict: ratio.Verdict(results.Direction(metric)),
	}
}

func throughput(lo, hi float64, sideEffects ...answer.Comparison) answer.Comparison {
	c := byMetric(results.MetricThroughput, lo, hi)
	c.SideEffects = sideEffects
	return c
}

func p99(lo, hi float64) answer.Comparison { return byMetric(results.MetricP99, lo, hi) }

func TestClearGainsAndLosses(t *testing.T) {
	const ops, tail = results.MetricThroughput, results.MetricP99
	metricOf := func(c *answer.Comparison) string {
		if c == nil {
			return ""
		}
		return c.Metric
	}
	for name, tt := range map[string]struct {
		comparison answer.Comparison
		gain, loss string // metrics
		improves   bool
	}{
		"faster":                     {comparison: throughput(1.4, 1.6), gain: ops, improves: true},
		"slower":                     {comparison: throughput(0.4, 0.6), loss: ops},
		"faster within the margin":   {comparison: throughput(1.04, 1.06), improves: true},
		"inconclusive":               {comparison: throughput(0.9, 2)},
		"faster, with a longer tail": {comparison: throughput(1.4, 1.6, p99(2, 3)), gain: ops, loss: tail},
		"slower, with a short tail":  {comparison: throughput(0.4, 0.6, p99(0.4, 0.6)), gain: tail, loss: ops},
		"the tail may be equivalent": {comparison: throughput(1.4, 1.6, p99(1.05, 3)), gain: ops, improves: true},
	} {
		assert.Equal(t, tt.gain, metricOf(tt.comparison.ClearGain()), name)
		assert.Equal(t, tt.loss, metricOf(tt.comparison.ClearLoss()), name)
		assert.Equal(t, tt.improves, tt.comparison.Improves(), name)
	}
}

func TestInverseTakesTheSideOfTheBaseline(t *testing.T) {
	c := throughput(2, 4)
	inverse := c.Inverse("a=1")
	assert.Equal(t, "old", inverse.Variant)
	assert.Equal(t, "new", inverse.Baseline)
	assert.Equal(t, "a=1", inverse.Name)
	assert.Equal(t, stats.Worse, inverse.Verdict)
	assert.InDelta(t, 0.25, inverse.Ratio.Lo, 1e-9)
}

func TestBoundIsSignificantWithoutAnInterval(t *testing.T) {
	c := throughput(0.4, 0.6)
	c.MakeBound()
	require.False(t, c.Ratio.HasInterval())
	assert.True(t, c.Significant())
	assert.True(t, c.HasEvidence())
}

// The possible gain is the upper bound for throughput, and the lower bound for latency.
func TestMaxPossibleGain(t *testing.T) {
	for metric, want := range map[string]float64{results.MetricThroughput: 0.25, results.MetricP99: 0.1} {
		c := byMetric(metric, 0.9, 1.25)
		assert.InDelta(t, want, c.MaxPossibleGain(), 1e-9, metric)
	}
}

func TestSpeedupIsHigherForTheBetterSide(t *testing.T) {
	for metric, want := range map[string]float64{results.MetricThroughput: 2, results.MetricP99: 0.5} {
		c := byMetric(metric, 1.5, 2.5)
		assert.InDelta(t, want, c.Speedup(), 1e-9, metric)
	}
}

func TestOrderComparisons(t *testing.T) {
	want := []answer.Comparison{
		{Problem: &answer.Problem{Kind: answer.ProblemFailed}},
		throughput(0.2, 0.3),
		throughput(1.9, 2.1),
		throughput(0.7, 0.8),
		throughput(0.99, 1.01),
		throughput(0.7, 1.3),
		{Ratio: stats.Estimate{Center: 9, N: 1}},
	}
	got := slices.Clone(want)
	slices.Reverse(got)
	slices.SortFunc(got, answer.OrderComparisons)
	assert.Equal(t, want, got)
}

func TestHiddenDifferences(t *testing.T) {
	for name, tt := range map[string]struct {
		tail     answer.Comparison
		isHidden bool
	}{
		"a similar gain":    {tail: p99(0.6, 0.7)},
		"a far larger gain": {tail: p99(0.1, 0.2), isHidden: true},
		"a loss":            {tail: p99(1.4, 1.6), isHidden: true},
		"no difference":     {tail: p99(0.99, 1.01)},
	} {
		c := throughput(1.4, 1.6, tt.tail)
		assert.Equal(t, tt.isHidden, len(c.HiddenDifferences()) > 0, name)
	}
}
