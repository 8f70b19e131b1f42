package lab

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/driver/builtin"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
	"raftlab/kv/setting"
)

// newTestPlanner returns a planner for an experiment of the built-in targets.
func newTestPlanner(t *testing.T, source string) *Planner {
	t.Helper()
	e, err := experiment.Parse([]byte("name: x\n"+source), "x.yaml", experiment.NewRegistry())
	require.NoError(t, err)
	m, err := experiment.Expand(e)
	require.NoError(t, err)
	return NewPlanner(e, m, 0)
}

// newTestTrial returns a trial of a variant that has not been started.
func newTestTrial(p *Planner, variant, repetition int) *trial {
	j := Job{Variant: &p.matrix.Variants[variant], Repetition: repetition}
	return (&Lab{planner: p, notes: notebook{run: &results.Run{}}}).newTrial(&Batch{Jobs: []Job{j}, Seed: 5}, j)
}

// Trials run one at a time if their nodes cannot be suspended or if they need the whole machine.
func TestCanInterleave(t *testing.T) {
	for source, want := range map[string]bool{
		"fixed: {topology: processes}":                                      true,
		"vary: {topology: [processes, in-process]}":                         false,
		"fixed: {topology: processes, rate: 100}":                           false,
		"fixed: {topology: processes, events: kill leader at 1s}":           false,
		"fixed: {topology: processes}\nmetric: " + results.MetricPeakMemory: false,

		"fixed: {topology: processes, link-delay: 1ms}":                       true,
		"fixed: {topology: processes, grpc-window@3: 64KiB}":                  true,
		"fixed: {topology: processes, link-delay: 1ms, grpc-window@3: 64KiB}": false,
		"fixed: {topology: processes, link-delay@3: 1ms}":                     false,
		"fixed: {topology: processes, link-bandwidth@3: 1MB/s}":               false,
		"fixed: {topology: processes, storage: wal, disk-delay@3: 1ms}":       false,
	} {
		assert.Equal(t, want, newTestPlanner(t, source).CanInterleave(), source)
	}
}

// Every batch fits into the memory, also if that has room for a fraction of another cluster, and if
// the clusters differ in size.
func TestSplitKeepsToTheMemory(t *testing.T) {
	for _, axis := range []string{"chunk-size: [16KiB, 64KiB, 256KiB, 1MiB, 2MiB]", "nodes: [7, 5, 3, 1]"} {
		p := newTestPlanner(t, "fixed: {topology: processes, value-size: 1MiB}\nvary: {"+axis+"}")
		whole := Batch{Slicing: Long}
		for _, v := range p.matrix.Measured() {
			whole.Jobs = append(whole.Jobs, Job{Variant: v})
		}
		_, largest := requiredResources(whole.Jobs[0])
		for _, clusters := range []float64{1, 1.3, 1.7, 2.5, 5} {
			p.memory = setting.Size(clusters * float64(largest))
			var jobs []Job
			for _, b := range p.Split(whole) {
				_, required := requiredResources(b.Jobs...)
				assert.LessOrEqual(t, required, p.memory, "%s with room for %v clusters", axis, clusters)
				jobs = append(jobs, b.Jobs...)
			}
			assert.Equal(t, whole.Jobs, jobs)
		}
		assert.Len(t, p.Split(whole), 1, "all clusters fit")
	}
}

// If one target keeps running between its time slices, all targets do.
func TestKeepsIdleServersRunning(t *testing.T) {
	targets := driver.NewRegistry(nil, builtin.Raftkv(),
		driver.FromSystem(target.System{Name: "busy", SuspendWhenIdle: true}),
		driver.FromSystem(target.System{Name: "store"}))
	p := &Planner{matrix: &experiment.Matrix{}}
	for _, name := range []string{"raftkv", "busy", "store"} {
		assert.True(t, p.suspendsIdleServers(), "before %s", name)
		s := experiment.DefaultSettings(targets)
		s.Target = name
		p.matrix.Variants = append(p.matrix.Variants, experiment.Variant{Settings: s})
	}
	assert.False(t, p.suspendsIdleServers())
}

// All variants of a repetition receive the same operations, and the next repetition has different
// ones.
func TestSeedPerRepetition(t *testing.T) {
	p := newTestPlanner(t, "vary: {clients: [1, 2]}")
	seed := func(variant, repetition int) uint64 { return newTestTrial(p, variant, repetition).loadConfig().Seed }
	assert.Equal(t, seed(0, 1), seed(1, 1))
	assert.NotEqual(t, seed(1, 1), seed(1, 2))
}

// A store that is still growing has a live heap that is out of date.
func TestMemoryExperimentLoadsAllKeys(t *testing.T) {
	for name, want := range map[string]bool{"memory": true, "batching": false} {
		e, err := experiment.Load(name, experiment.NewRegistry())
		require.NoError(t, err)
		m, err := experiment.Expand(e)
		require.NoError(t, err)
		assert.Equal(t, want, NewPlanner(e, m, 0).needsPreload(&m.Variants[0].Settings), name)
	}
}
