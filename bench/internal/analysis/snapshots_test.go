package analysis_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
)

// withoutSnapshot returns a run by a metric, and the IDs of its variants. The second has the same throughput and half
// the latency, but only bounds for some percentiles. So has the first, if both lack a snapshot.
func withoutSnapshot(metric string, both bool, bounds ...string) (a *analysis.Analyzer, baseline, variant string) {
	run := runtest.Comparison(runtest.Throughputs{"lanes=a": runtest.Quiet, "lanes=b": runtest.Quiet})
	runtest.WithTails(run, runtest.Scaled(2, runtest.Quiet), runtest.Quiet)
	baseline, variant = run.Variants[0].ID, run.Variants[1].ID
	for i := range run.Trials {
		if t := &run.Trials[i]; both || t.Variant == variant {
			t.AddDoubts(results.Doubts{Warnings: warning.List{warning.NoSnapshot.New()}, CensoredMetrics: bounds})
		}
	}
	return analysis.New(runtest.Planned(runtest.WithMetric(metric, run))), baseline, variant
}

func TestNothingRestsOnAPercentileThatLacksSnapshots(t *testing.T) {
	const p50, p90, p99, maximum = results.MetricP50, "p90-latency-ns", results.MetricP99, results.MetricMaxLatency

	t.Run("a lower one stands in", func(t *testing.T) {
		a, _, variant := withoutSnapshot(p99, true, p90, p99, maximum)
		assert.Equal(t, p50, a.PrimaryMetric(&a.Run.Design.Groups[0]))
		primary, _ := a.Speedups(variant)
		assert.Equal(t, p50, primary.Metric)
	})
	t.Run("there is no verdict if all are bounds, or if one side had snapshots", func(t *testing.T) {
		for both, bounds := range map[bool][]string{true: {p50, p90, p99, maximum}, false: {p99, maximum}} {
			a, baseline, variant := withoutSnapshot(p99, both, bounds...)
			assert.Equal(t, p99, a.PrimaryMetric(&a.Run.Design.Groups[0]))
			c := a.Compare(p99, stats.Confidence, baseline, variant)[0]
			assert.Equal(t, stats.Inconclusive, c.Verdict)
			assert.Nil(t, c.BestCase)
			require.NotNil(t, c.Warning)
			assert.Equal(t, warning.NoSnapshot, c.Warning.Kind)
			primary, _ := a.Speedups(variant)
			assert.Equal(t, analysis.Speedup{Factor: 1}, primary)
		}
	})
	t.Run("it is no side effect", func(t *testing.T) {
		for factor, bounds := range map[float64][]string{2: nil, 1: {p99}} {
			a, baseline, variant := withoutSnapshot(results.MetricAuto, false, bounds...)
			c := a.Compare(results.MetricThroughput, stats.Confidence, baseline, variant)[0]
			assert.Len(t, c.SideEffects, 1-len(bounds))
			_, secondary := a.Speedups(variant)
			assert.InDelta(t, factor, secondary.Factor, 0.01)
		}
	})
}
