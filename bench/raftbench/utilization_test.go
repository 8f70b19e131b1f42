package raftbench

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
	"raftlab/internal/testutil"
)

// A trial has the utilization of exactly the resources that its nodes have.
func TestTrialsRecordUtilization(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, tt := range map[string]struct {
		variants string
		isSliced bool
		want     []results.ResourceKind
	}{
		"whole trial": {
			variants: "{topology: in-process, storage: wal, link-bandwidth@3: 100MB/s}",
			want:     []results.ResourceKind{results.ResourceCPU, results.ResourceLink},
		},
		"time slices": {
			variants: "{topology: multi-process, storage: wal, batching: [greedy, none]}",
			isSliced: true,
			want:     []results.ResourceKind{results.ResourceCPU},
		},
	} {
		t.Run(name, func(t *testing.T) {
			var flags []string
			if tt.isSliced {
				flags = append(flags, useBuiltServer())
			}
			retry(t, func(try *attempt) { // a busy machine may complete no operation in so short a trial
				run, _ := runExperiment(t, try, "name: x\nfixed: {keys: 10, clients: 1, tick: 500ms}\n"+
					"include: ["+tt.variants+"]\nbaseline: {batching: greedy}\n"+
					"measure: {warmup: 50ms, duration: 300ms, repetitions: 1, profile-duration: 0s}\n", flags...)
				if run == nil {
					return
				}
				assert.Equal(t, tt.isSliced, run.Experiment.Interleaved)
				for _, trial := range run.Trials {
					var got []results.ResourceKind
					for _, u := range trial.Utilization {
						got = append(got, u.Kind)
						assert.Positive(try, u.Busy, u.Kind)
						assert.LessOrEqual(t, u.Busy, 1.0, u.Kind)
					}
					assert.Equal(try, tt.want, got)

					writes, _ := results.MetricByKey(results.MetricWritesPerFsync).Value(&trial)
					assert.InDelta(try, 1, writes, 0.5, "a single client shares hardly any fsync")
				}
			})
		})
	}
}
