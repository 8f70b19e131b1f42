package lab_test

import (
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/internal/testutil"
)

// A stalled fsync belongs to its node, and the garbage collections of in-process nodes to none of them.
func TestActivityShowsAStalledDisk(t *testing.T) {
	testutil.SkipIfShort(t)
	run := execute(t, "name: x\nmetric: downtime-ns\n"+
		"fixed: {topology: in-process, storage: wal, keys: 10, clients: 8, rate: 200,\n"+
		"  events: stall-disk 2 at 200ms for 1s}\n"+
		"measure: {warmup: 0s, duration: 2s, repetitions: 1, profile-duration: 0s}\n", func(o *options) {
		o.show = func(*study.Progress) { runtime.GC() }
	})
	trial := &run.Trials[0]
	require.Len(t, trial.Activity, 4, trial.Problem)
	assert.Zero(t, trial.Activity[0].Node)
	assert.NotEmpty(t, trial.Activity[0].GarbageCollections)
	for _, a := range trial.Activity[1:] {
		assert.Empty(t, a.GarbageCollections)
		assert.NotEmpty(t, a.Fsyncs)
	}
	middle := (trial.Events[0].OffsetS + trial.Events[len(trial.Events)-1].OffsetS) / 2
	coversMiddle := func(s results.Span) bool { return s.OffsetS < middle && middle < s.EndS() }
	assert.True(t, slices.ContainsFunc(trial.Activity[2].Fsyncs, coversMiddle), "%v, %v", trial.Events, trial.Activity[2])
}
