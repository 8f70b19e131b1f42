package lab

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

func TestSimulationsRunInParallelUpToTheNextRealTrial(t *testing.T) {
	p := newTestPlanner(t, `fixed: {rate: 100}
include: [{topology: simulated, cores: [0, 2]}, {topology: in-process}]`)
	free := Job{Variant: &p.matrix.Variants[0]}
	charged := Job{Variant: &p.matrix.Variants[1]}
	inRealTime := Job{Variant: &p.matrix.Variants[2]}
	concurrent := func(jobs ...Job) []Job { return (&Batch{Jobs: jobs[:1], Next: jobs[1:]}).concurrentJobs() }

	assert.Len(t, concurrent(charged, free, charged), 3)
	assert.Len(t, concurrent(charged, charged, inRealTime, free), 2)
	assert.Len(t, concurrent(free, inRealTime), 1)
}

func TestSimulationsShareMemoryOnlyWithThoseThatRun(t *testing.T) {
	p := newTestPlanner(t, "fixed: {topology: simulated, rate: 100}\nvary: {cores: [0, 2]}")
	for _, cores := range []int{1, 2, 16} {
		l := New(Config{}, p, &results.Run{}, nil)
		l.maxSimulations = p.MaxSimulations(cores)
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

		l.children[keyOf(Job{Variant: &p.matrix.Variants[0], Repetition: 2}, 0)] = &childTrial{}
		assert.Equal(t, min(2, cores), sharers(0, 1), "another trial has begun early")
		assert.Equal(t, min(3, cores), sharers(0, 3), "it counts once")
		assert.Equal(t, cores, sharers(1, 20), "with a simulated CPU")
	}
}
