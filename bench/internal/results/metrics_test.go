package results

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestEveryMetricHasARule(t *testing.T) {
	for i := range Metrics {
		m := &Metrics[i]
		assert.Same(t, m, MetricByKey(m.Key), "the key %s is not unique", m.Key)
		assert.NotZero(t, m.Kind, m.Key)
		assert.NotNil(t, m.Sample, m.Key)
	}
}

func TestLookupsReportUnknownNames(t *testing.T) {
	for _, key := range []string{"", MetricAuto, "p99", "p99-latency"} {
		_, ok := LookupMetric(key)
		assert.False(t, ok, key)
		assert.Panics(t, func() { MetricByKey(key) }, key)
	}
	assert.PanicsWithValue(t, `results: no operation type has the name "puts"`, func() { ClassesOf("puts") })
	assert.Panics(t, func() { PluralOperation("") })

	run := Run{Experiment: ExperimentInfo{Metric: "p99"}}
	assert.EqualError(t, run.Validate(), `metric "p99" must be recorded by its key, "p99-latency-ns"`)
}

// Half of a slow operation lies in the window, and so does half of its traffic.
func TestUsageIsPerProratedOperation(t *testing.T) {
	trial := &Trial{
		LoadResult: LoadResult{WindowS: 1, Operations: 1, OpsPerS: 1.5},
		NodeResult: NodeResult{Counters: map[string]uint64{CounterWireBytes: 3e6}},
	}
	bytes, _ := MetricByKey(MetricWireBytes).Value(trial)
	assert.Equal(t, 2e6, bytes)
}
