package lab

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
)

func TestSimulationRunsAloneIfItMayDependOnTheMachine(t *testing.T) {
	p := newTestPlanner(t, "fixed: {topology: simulated, rate: 100}\nvary: {cores: [0, 2]}")
	l := New(Config{}, p, &results.Run{}, nil)
	free := Job{Variant: &p.matrix.Variants[0]}
	charged := Job{Variant: &p.matrix.Variants[1]}
	concurrent := func(jobs ...Job) int { return len(l.concurrentJobs(&Batch{Jobs: jobs[:1], Next: jobs[1:]})) }
	record := func(busy float64) {
		l.noteDependence(&charged.Variant.Variant, &results.Trial{
			OpsPerS:     100,
			Response:    map[string]results.Latency{results.AllOperations: {P50Ns: 1e8}},
			Utilization: results.Utilizations{{Resource: results.Resource{Kind: results.ResourceNodeCPU}, Busy: busy}},
		})
	}

	assert.Equal(t, 2, concurrent(free, free, charged, free))
	assert.Equal(t, 1, concurrent(charged, free))
	record(0.1)
	assert.Equal(t, 3, concurrent(charged, free, charged))
	record(0.9)
	record(0.1)
	assert.Equal(t, 1, concurrent(charged, free), "one busy trial is enough")

	l.maxSimulations = 2
	l.simulations[keyOf(free, 0)] = &simulation{}
	require.NoError(t, l.startSimulations(t.Context(), &Batch{Jobs: []Job{charged}}))
	assert.Len(t, l.simulations, 1, "it waits for a trial that has begun early")
}

func TestSimulationsShareMemoryOnlyWithThoseThatRun(t *testing.T) {
	p := newTestPlanner(t, "fixed: {topology: simulated, rate: 100}\nvary: {cores: [0, 2]}")
	for _, cores := range []int{1, 2, 16} {
		l := New(Config{}, p, &results.Run{}, nil)
		l.maxSimulations = p.maxSimulations(cores)
		sharers := func(variant, repetitions int) int {
			var jobs []Job
			for i := range repetitions {
				jobs = append(jobs, Job{Variant: &p.matrix.Variants[variant], Repetition: i})
			}
			return l.memorySharers(&Batch{Jobs: jobs[:1], Next: jobs[1:]})
		}
		assert.Equal(t, 1, sharers(0, 1), "a lone trial on %d cores", cores)
		assert.Equal(t, min(3, cores), sharers(0, 3))
		assert.Equal(t, cores, sharers(0, 20))

		l.simulations[keyOf(Job{Variant: &p.matrix.Variants[0], Repetition: 2}, 0)] = &simulation{}
		assert.Equal(t, min(2, cores), sharers(0, 1), "another trial has begun early")
		assert.Equal(t, min(3, cores), sharers(0, 3), "it counts once")
		assert.Equal(t, 1, sharers(1, 20), "these run one at a time")
	}
}
