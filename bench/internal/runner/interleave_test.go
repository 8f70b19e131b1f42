package runner

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/builtin"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
)

// newTestRunner returns a runner that has scheduled an experiment.
func newTestRunner(t *testing.T, source string) *runner {
	t.Helper()
	e, err := experiment.Parse([]byte(source), "x.yaml", targets)
	require.NoError(t, err)
	m, err := experiment.Expand(e)
	require.NoError(t, err)
	o := Options{Experiment: e, Matrix: m, Seed: 1}
	r := &runner{Options: o}
	if !o.needsSequentialTrials() {
		r.groupMemory = 64 << 30
	}
	r.groups = schedule(m, e.Measure.Repetitions, 1, r.groupMemory)
	return r
}

// Variants that are compared share a group: a baseline, its A/A control, its alternatives and their
// echo servers.
func TestInterleavedGroups(t *testing.T) {
	r := newTestRunner(t, "name: x\nfixed: {topology: processes}\nvary: {clients: [1, 8], calls: [unary, batched]}\n"+
		"baseline: {calls: unary}\nmeasure: {repetitions: 2}\n")
	var got []string
	for _, jobs := range r.groups {
		var members []string
		for _, j := range jobs {
			v := r.Matrix.Variants[j.variant]
			members = append(members, fmt.Sprintf("%s%s", v.Params["clients"], v.Role[:1]))
		}
		slices.Sort(members)
		got = append(got, fmt.Sprintf("%d: %s", jobs[0].repetition, strings.Join(members, " ")))
	}
	slices.Sort(got)
	want := []string{
		"1: 1a 1e 1m 1m", "1: 8e 8m 8m", "2: 1a 1e 1m 1m", "2: 8e 8m 8m",
	}
	assert.Equal(t, want, got)
}

// A regression gate stops as soon as its result is conclusive.
func TestInterimAnalysis(t *testing.T) {
	for baselineSpeedup, want := range map[float64]int{1.5: 8, 1: 20} {
		r := newTestRunner(t, "name: x\nvary: {clients: [1, 8]}\nbaseline: {clients: 1}\n"+
			"measure: {repetitions: 20, profile-duration: 0s}\n")
		r.MaxRegression = 0.02
		r.run = &results.Run{Experiment: results.ExperimentInfo{Repetitions: 20, MaxRegression: 0.02, Axes: r.Matrix.Axes}}
		for _, v := range r.Matrix.Variants {
			r.run.Variants = append(r.run.Variants, v.Variant)
		}
		for done := 1; done <= len(r.groups); done++ {
			for _, j := range r.groups[done-1] {
				ops := 1000 + 100*float64(j.repetition%3)
				if r.run.Variants[j.variant].Baseline {
					ops = 1100 * baselineSpeedup
				}
				r.run.Trials = append(r.run.Trials, results.Trial{
					Variant:    r.run.Variants[j.variant].ID,
					Repetition: j.repetition,
					Kind:       j.kind,
					Outcome:    results.OutcomeOK,
					Operations: 1,
					OpsPerS:    ops,
				})
			}
			r.interimAnalysis(done)
		}
		assert.Equal(t, want, r.run.Experiment.Repetitions, "the baseline is %vx as fast", baselineSpeedup)
	}
}

// Trials run sequentially if their nodes cannot be suspended or if they need the whole machine.
func TestNeedsSequentialTrials(t *testing.T) {
	for source, want := range map[string]bool{
		"fixed: {topology: processes}":                                                           false,
		"vary: {topology: [processes, in-process]}":                                              true,
		"fixed: {topology: processes, events: kill leader at 1s}":                                true,
		"fixed: {topology: processes}\nmetric: " + results.MetricMemoryRatio + "\nceiling: none": true,
	} {
		got := newTestRunner(t, "name: x\n"+source+"\n").needsSequentialTrials()
		assert.Equal(t, want, got, "%q: sequential=%v", source, got)
	}
}

// If one target keeps running between its time slices, all targets do.
func TestKeepsIdleServersRunning(t *testing.T) {
	targets := driver.NewRegistry(nil, builtin.Raftkv(),
		driver.FromSystem(target.System{Name: "busy", SuspendWhenIdle: true}),
		driver.FromSystem(target.System{Name: "store"}))
	o := &Options{Matrix: &experiment.Matrix{}}
	for _, name := range []string{"raftkv", "busy", "store"} {
		assert.False(t, o.keepsIdleServersRunning(), "before %s", name)
		s := experiment.DefaultSettings(targets)
		s.Target = name
		o.Matrix.Variants = append(o.Matrix.Variants, experiment.Variant{Settings: s})
	}
	assert.True(t, o.keepsIdleServersRunning())
}

func TestPlanSlices(t *testing.T) {
	for _, tt := range []struct {
		window, latency time.Duration
		want            string
	}{
		{time.Second, time.Millisecond, "15ms 100ms x10"},
		{time.Second, 10 * time.Millisecond, "30ms 200ms x5"},
		{2 * time.Second, 100 * time.Millisecond, "125ms 500ms x4"}, // limited by minSlices
		{50 * time.Millisecond, time.Millisecond, "15ms 50ms x1"},
		{time.Second, 0, "15ms 100ms x10"}, // the latency is unknown
	} {
		skip, length, rounds := newTestRunner(t, "name: x\n").planSlices(tt.window, tt.latency)
		if got := fmt.Sprintf("%v %v x%d", skip, length, rounds); got != tt.want {
			t.Errorf("%v with a latency of %v: %s, want %s", tt.window, tt.latency, got, tt.want)
		}
	}
}

// This process generates the load of all interleaved variants. A trial is charged only with the
// usage during its own slices, minus the proportion of skipped operations. The same applies to a
// server that keeps running between slices.
func TestAttributeUsage(t *testing.T) {
	s := &interleavedTrial{
		trial:            &trial{testbed: testbed{selfName: results.ProcessGenerator, runner: &runner{}}},
		warmupOperations: 50,
		serverCPU:        map[string]float64{"node2": 8},
		generatorUsage:   results.Process{CPUS: 2, AllocBytes: 2000, AllocCount: 20},
	}
	s.Processes = map[string]results.Process{
		results.ProcessGenerator: {CPUS: 30, AllocBytes: 30_000, AllocCount: 300},
		"node1":                  {CPUS: 4, AllocBytes: 4000, AllocCount: 40},
		"node2":                  {CPUS: 11},
	}
	s.Counters = map[string]uint64{"writes": 200}
	s.attributeUsage(&load.Recording{Operations: 100, WarmupOperations: 150}) // 50 before the first slice, 100 skipped
	assert.Equal(t, map[string]results.Process{
		results.ProcessGenerator: {CPUS: 1, AllocBytes: 1000, AllocCount: 10},
		"node1":                  {CPUS: 2, AllocBytes: 2000, AllocCount: 20},
		"node2":                  {CPUS: 4},
	}, s.Processes)
	assert.InDelta(t, 3, s.runner.idleServerCPU, 0)
	assert.Equal(t, map[string]uint64{"writes": 100}, s.Counters)
}
