package runner

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
)

func TestEstimateOfSearch(t *testing.T) {
	e, err := experiment.Parse([]byte("name: x\nvary: {clients: [1, 2]}\n"), "x.yaml", targets)
	require.NoError(t, err)
	o, err := results.ParseSLO("p99<10ms")
	require.NoError(t, err)
	require.NoError(t, experiment.PrepareSearch(e, o, false, false))
	m, err := experiment.Expand(e)
	require.NoError(t, err)
	trials, d := Estimate(Options{Experiment: e, Matrix: m, SLO: o})
	require.Equal(t, 66, trials, "%d trials", trials)
	require.GreaterOrEqual(t, d, 100*time.Second, "%d trials", trials)
	require.LessOrEqual(t, d, 480*time.Second, "%d trials", trials)
	for i := range m.Variants {
		m.Variants[i].Settings.Cluster.Topology = cluster.Kubernetes
	}
	if _, d := Estimate(Options{Experiment: e, Matrix: m, SLO: o}); d < 66*podOverhead {
		t.Errorf("the estimate of %v does not include new pods for each trial", d)
	}
}

func TestEstimateIncludesPreload(t *testing.T) {
	estimateWith := func(keys string) (int, time.Duration) {
		e, err := experiment.Load("snapshot", targets)
		require.NoError(t, err)
		require.NoError(t, e.Set("value-size", "256"))
		require.NoError(t, e.Set("keys", keys))
		m, err := experiment.Expand(e)
		require.NoError(t, err)
		return Estimate(Options{Experiment: e, Matrix: m, NoProfiles: true})
	}
	trials, few := estimateWith("1000")
	_, many := estimateWith("1500000")
	assert.InEpsilon(t, 10.0, (many-few).Seconds()/float64(trials), 0.1, "seconds per trial")
}

// Each built-in experiment stays within the time that its documentation gives for two cores.
func TestEstimatesOfBuiltinExperiments(t *testing.T) {
	maxSeconds := map[string]float64{
		"quick": 150, "chunk-size": 360, "chunk-size-short": 150, "reads": 100, "wan": 130, "failover": 300,
	}
	for name, limit := range maxSeconds {
		e, err := experiment.Load(name, targets)
		require.NoError(t, err)
		m, err := experiment.Expand(e)
		require.NoError(t, err)
		trials, d := Estimate(Options{Experiment: e, Matrix: m})
		t.Logf("%s: %d trials, %v", name, trials, d)
		assert.LessOrEqual(t, d.Seconds(), limit, "%s takes %v, more than %v s", name, d, limit)
		if e.Measure.Repetitions < (&Options{Experiment: e, Matrix: m}).minRepetitions() {
			t.Errorf("%s has %d repetitions, too few for confidence intervals", name, e.Measure.Repetitions)
		}
	}
}

// Groups are as large as the memory allows, and a load that is too large for even one cluster is
// rejected.
func TestScheduleFitsMemory(t *testing.T) {
	for _, tt := range []struct {
		experiment, size string
		gib              float64
		want             string // the number of groups per repetition, or a part of the error
	}{
		{"small-values", "256", 16, "1"},
		{"small-values", "256", 2, "3"},
		{"small-values", "256", 1, "7"},
		{"settings", "1MiB", 16, "1"},
		{"settings", "4MiB", 1, "11"},
		{"quick", "256", 1, "6"},
		{"quick", "64MiB", 1, "need about"},
	} {
		e, err := experiment.Load(tt.experiment, targets)
		require.NoError(t, err)
		require.NoError(t, e.Set("value-size", tt.size))
		m, err := experiment.Expand(e)
		require.NoError(t, err)
		memory := uint64(tt.gib * (1 << 30))
		got := ""
		if err := CheckMemory(m, memory); err != nil {
			got = err.Error()
		} else {
			got = fmt.Sprint(len(schedule(m, 1, 1, memoryForNodes(memory))))
		}
		assert.Contains(t, got, tt.want, "%s with %s in %v GiB", tt.experiment, tt.size, tt.gib)
	}
}
