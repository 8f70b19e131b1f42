package experiment

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
)

func TestPrepareObjective(t *testing.T) {
	e := parse(t, "name: x\nvary: {clients: [1, 2], rate: [100, 200]}\nbaseline: {clients: 1}\nmeasure: {duration: 500ms, repetitions: 5}\n")
	o, err := results.ParseSLO("p99<10ms")
	require.NoError(t, err)
	require.NoError(t, PrepareSearch(e, o, false, false))
	m, err := Expand(e)
	require.NoError(t, err)
	// Neither rates of their own, nor a twin, nor ceilings; 1,000 operations for a p99.
	got := matrixText(m)
	assert.Equal(t, "axes clients\nv01 clients=1\nv02 clients=2\n", got, "matrix\n%s", got)
	if e.Measure.Duration != 6*time.Second || o.MaxTrials != 32 {
		t.Errorf("window %v, %d rounds", e.Measure.Duration, o.MaxTrials)
	}
	e.Measure.Duration, e.Measure.Repetitions = 500*time.Millisecond, 7
	o.Metric = "max-latency-ns"
	if err := PrepareSearch(e, o, true, true); err != nil || e.Measure.Duration != 500*time.Millisecond || o.MaxTrials != 7 {
		t.Errorf("%v: window %v, %d rounds", err, e.Measure.Duration, o.MaxTrials)
	}
}
