package design_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/results"
)

func goalOf(q design.Question, variants string) results.Goal { return plan(q, variants).Groups[0].Goal }

func TestPurpose(t *testing.T) {
	for variants, want := range map[string]results.Purpose{
		"conns=1; conns=2":                 results.PurposeChoose,
		"conns=1":                          results.PurposeDescribe,
		"clients=1; clients=8":             results.PurposeSaturate,
		"value-size=1KiB; value-size=2KiB": results.PurposeSaturate,
		"target=raftkv; target=etcd":       results.PurposeDescribe,
	} {
		assert.Equal(t, want, goalOf(design.Question{}, variants).Purpose, variants)
	}
}

// The number of clients may depend on the value size.
func TestSweepOverSizesAndClientsFollowsTheSize(t *testing.T) {
	for _, variants := range []string{
		"value-size=1KiB clients=64; value-size=1MiB clients=4",
		"clients=64 value-size=1KiB; clients=4 value-size=1MiB",
	} {
		assert.Equal(t, "value-size", goalOf(design.Question{}, variants).Axis, variants)
	}
}

func TestDefaultMetric(t *testing.T) {
	const (
		join = " events=join_at_1s"
		kill = " events=kill_leader_at_1s"
	)
	for variants, want := range map[string]string{
		"conns=1; conns=2":                    results.MetricThroughput,
		"conns=1 rate=9; conns=2 rate=9":      results.MetricP99,
		"value-size=1KiB; value-size=2KiB":    results.MetricBytesPerSecond,
		"value-size=0; value-size=2KiB":       results.MetricThroughput,
		"conns=1" + join + "; conns=2" + join: results.MetricCatchUp,
		"conns=1" + kill + "; conns=2" + kill: results.MetricDowntime,
		"conns=1" + kill + "; conns=2":        results.MetricThroughput,
		"conns=1" + kill:                      results.MetricThroughput,
	} {
		assert.Equal(t, want, goalOf(design.Question{}, variants).Metric, variants)
	}
}

func TestOnlyADefaultMetricWeighsSideEffects(t *testing.T) {
	const variants = "conns=1; conns=2"
	assert.True(t, goalOf(design.Question{}, variants).WeighsSideEffects)
	assert.False(t, goalOf(design.Question{Metric: results.MetricThroughput}, variants).WeighsSideEffects)
}

func TestFocusOfACatchUp(t *testing.T) {
	for metric, want := range map[string]results.Focus{
		results.MetricAuto:       results.FocusCatchUpTime,
		results.MetricPeakMemory: results.FocusCatchUpUsage,
		results.MetricP99:        results.FocusLoad,
	} {
		goal := goalOf(design.Question{Metric: metric}, "conns=1 events=join_at_1s; conns=2 events=join_at_1s")
		assert.Equal(t, want, goal.Focus, metric)
	}
}
