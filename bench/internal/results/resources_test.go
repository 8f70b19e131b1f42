package results

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestResourceMetrics(t *testing.T) {
	allocating := Process{AllocBytes: 50_000, AllocCount: 300}
	for _, tt := range []struct {
		name      string
		counters  map[string]uint64
		processes map[string]Process
		want      map[string]float64
		cpuKnown  bool // provided that every process reports its CPU time
	}{
		{
			name:      "everything is known",
			counters:  map[string]uint64{CounterWireBytes: 600_000, "wal_fsyncs": 30},
			processes: map[string]Process{"node1": allocating, ProcessGenerator: allocating},
			want:      map[string]float64{"wire-B/op": 6000, "fsyncs/op": 0.3, "B/op": 1000, "allocs/op": 6},
			cpuKnown:  true,
		},
		{
			name:      "counters are zero",
			counters:  map[string]uint64{CounterWireBytes: 0, "wal_fsyncs": 0},
			processes: map[string]Process{ProcessShared: allocating},
			want:      map[string]float64{"wire-B/op": 0, "fsyncs/op": 0, "B/op": 500, "allocs/op": 3},
			cpuKnown:  true,
		},
		{
			name: "the node with the highest peak RSS counts",
			processes: map[string]Process{
				"node1":          {RSSBytes: 300, HeapBytes: 200},
				"node2":          {RSSBytes: 500, HeapBytes: 200},
				ProcessGenerator: {RSSBytes: 900, HeapBytes: 100},
			},
			want:     map[string]float64{MetricPeakMemory: 500},
			cpuKnown: true,
		},
		{
			name:      "the peak of a shared process may be that of an earlier trial",
			processes: map[string]Process{ProcessShared: {RSSBytes: 900}},
			cpuKnown:  true,
		},
		{
			name:      "the peak of a restarted node is unknown",
			processes: map[string]Process{"node1": {RSSBytes: 300}, "node2": {Unavailable: true}},
		},
		{
			name:      "a node is unavailable",
			processes: map[string]Process{"node1": allocating, "node2": {Unavailable: true}},
		},
		{
			name:      "a server reports only CPU time",
			processes: map[string]Process{ProcessGenerator: allocating, "node1": {CPUS: 1}},
			cpuKnown:  true,
		},
		{
			name:      "a simulation does not measure the load generator",
			processes: map[string]Process{"node1": {CPUS: 1}},
		},
		{
			name:      "the nodes are external",
			processes: map[string]Process{ProcessGenerator: allocating},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			trial := &Trial{
				LoadResult: LoadResult{Operations: 100, OpsPerS: 100, WindowS: 1},
				NodeResult: NodeResult{Counters: tt.counters, Processes: tt.processes},
			}
			got := map[string]float64{}
			for _, key := range []string{"wire-B/op", "fsyncs/op", "B/op", "allocs/op", MetricPeakMemory} {
				if value, known := MetricByKey(key).Value(trial); known {
					got[key] = value
				}
			}
			assert.True(t, maps.Equal(tt.want, got), "got %v, want %v", got, tt.want)

			for name, p := range trial.Processes {
				p.CPUS = 1
				trial.Processes[name] = p
			}
			_, cpuKnown := cpuPerOp(trial)
			assert.Equal(t, tt.cpuKnown, cpuKnown)
		})
	}
}
