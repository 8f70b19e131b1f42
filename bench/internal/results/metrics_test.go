package results

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/load"
)

func TestCosts(t *testing.T) {
	used := Process{AllocBytes: 50_000, AllocCount: 300}
	for _, c := range []struct {
		name  string
		trial Trial
		want  map[string]float64
		cpu   bool // whether that is known, which every process tells
	}{
		{"all known", Trial{
			Counters:  map[string]uint64{"wire_bytes_sent": 600_000, "wal_fsyncs": 30},
			Processes: map[string]Process{"node1": used, ProcessGenerator: used},
		}, map[string]float64{"wire-B/op": 6000, "fsyncs/op": 0.3, "B/op": 1000, "allocs/op": 6}, true},
		{"nothing is synced", Trial{
			Counters: map[string]uint64{"wire_bytes_sent": 0, "wal_fsyncs": 0}, Processes: map[string]Process{ProcessShared: used},
		}, map[string]float64{"wire-B/op": 0, "fsyncs/op": 0, "B/op": 500, "allocs/op": 3}, true},
		{"the node that takes most memory counts", Trial{Processes: map[string]Process{
			"node1": {RSSBytes: 300, HeapBytes: 200}, "node2": {RSSBytes: 500, HeapBytes: 200}, ProcessGenerator: {RSSBytes: 900, HeapBytes: 100},
		}}, map[string]float64{"RSS/live": 2.5}, true},
		{"a node could not be asked", Trial{Processes: map[string]Process{"node1": used, "node2": {Unavailable: true}}}, nil, false},
		{"the echo server is known by its CPU time only", Trial{Processes: map[string]Process{ProcessGenerator: used, "echo": {CPUS: 1}}}, nil, true},
		{"the nodes ran before", Trial{Processes: map[string]Process{ProcessGenerator: used}}, nil, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.trial.Operations = 100
			var got map[string]float64
			for _, cost := range Metrics {
				if x, ok := cost.Value(&c.trial); ok && slices.Contains([]string{"wire-B/op", "fsyncs/op", "B/op", "allocs/op", MetricMemoryRatio}, cost.Key) {
					if got == nil {
						got = map[string]float64{}
					}
					got[cost.Key] = x
				}
			}
			assert.Equal(t, "", cmp.Diff(c.want, got))
			for name, p := range c.trial.Processes {
				p.CPUS = 1
				c.trial.Processes[name] = p
			}
			_, ok := cpuPerOp(&c.trial)
			assert.Equal(t, c.cpu, ok, "CPU time known")
		})
	}
}

// Each percentile of a summary is its own.
func TestLatencyHasItsPercentiles(t *testing.T) {
	h := load.NewHistogram()
	for ms, n := range map[time.Duration]uint64{1: 6000, 2: 3500, 3: 450, 4: 45, 5: 5} { // p50, p90, p99, p99.9, max of 10,000
		h.Record(ms*time.Millisecond, n)
	}
	trial, ms := Trial{Response: map[string]Latency{"all": NewLatency(h, 0)}}, 0.0
	for _, m := range Metrics {
		if got, _ := m.Value(&trial); m.Quantile > 0 && m.Operation() == AllOperations {
			ms++
			assert.InEpsilon(t, ms*1e6, got, 0.01, m.Name)
			assert.InEpsilon(t, ms*1e6, trial.ResponsePercentile(m.Key), 0.01, m.Name)
		}
	}
	assert.InDelta(t, 5, ms, 0)
}
