package lab

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/kv/setting"
)

// The start of the steady state is found despite noise, and is 0 for servers that are steady from
// the beginning.
func TestSteadyStateStart(t *testing.T) {
	repeat := func(ms time.Duration, n int) []time.Duration { return slices.Repeat([]time.Duration{ms}, n) }
	for name, c := range map[string]struct {
		times []time.Duration
		want  int
	}{
		"steady": {repeat(100, 16), 0},
		"noise":  {[]time.Duration{120, 90, 180, 100, 95, 110, 85, 130, 100, 90, 105, 115, 95, 240, 100, 90}, 0},
		"a step": {slices.Concat(repeat(300, 10), repeat(100, 10)), 10},
		"a slope": {
			[]time.Duration{900, 700, 500, 400, 300, 220, 160, 120, 115, 110, 105, 100, 100, 100, 100, 100}, 9,
		},
		"a small step": {slices.Concat(repeat(115, 10), repeat(100, 10)), 10},
		"a late step":  {slices.Concat(repeat(300, 12), repeat(100, 4)), 12},
		"slower":       {slices.Concat(repeat(100, 8), repeat(200, 8)), 8},
		"slower and slower": {
			[]time.Duration{100, 106, 112, 119, 126, 134, 142, 150, 159, 169, 179, 190, 201, 213, 226, 240}, 13,
		},
		"a disturbed end": {slices.Concat(repeat(100, 12), repeat(108, 4)), 0},
	} {
		assert.Equal(t, c.want, steadyStateStart(c.times), name)
	}
}

// When builds of raftkv are compared, each gets its own steady-state detection. The default build
// needs none.
func TestBuildsLearnTheirWarmup(t *testing.T) {
	for source, builds := range map[string]time.Duration{
		"vary: {clients: [1, 2]}":                        0,
		"vary: {server-bin: [/old/raftkv, /new/raftkv]}": 2,
	} {
		p := newTestPlanner(t, "fixed: {topology: processes}\n"+source)
		var b Batch
		for _, v := range p.matrix.Measured() {
			b.Jobs = append(b.Jobs, Job{Variant: v})
		}
		assert.Equal(t, builds*minWarmupIntervals*warmupInterval, p.CalibrationCost(b), source)
	}
}

// The heap grows up to an explicit memory-limit, unless the garbage collector stops it earlier.
func TestHeapWarmupFollowsMemoryLimit(t *testing.T) {
	operations := func(settings string) uint64 {
		p := newTestPlanner(t, "fixed: {topology: processes, op: put, value-size: 1MiB, keys: 8, clients: 4"+settings+"}\n")
		return heapWarmupOperations(&p.matrix.Variants[0].Settings)
	}
	byDefault := operations("")
	assert.EqualValues(t, 128, operations(", memory-limit: 128MiB"))
	assert.EqualValues(t, 320, operations(", memory-limit: 320MiB"))
	assert.Equal(t, byDefault+256, operations(", memory-limit: 8GiB"))
}

// Clusters are warmed up by work if that takes a few seconds at most, unless the user chose the
// warm-up.
func TestNeedsHeapWarmup(t *testing.T) {
	for name, tt := range map[string]struct {
		valueSize  setting.Size
		latency    time.Duration
		operations uint64
		fixed      bool
		want       bool
	}{
		"large values":    {valueSize: 4 << 20, latency: 50 * time.Millisecond, operations: 16, want: true},
		"already warm":    {valueSize: 4 << 20, latency: 50 * time.Millisecond, operations: 1000},
		"a fixed warm-up": {valueSize: 4 << 20, latency: 50 * time.Millisecond, operations: 16, fixed: true},
		"a slow link":     {valueSize: 4 << 20, latency: time.Second, operations: 2},
		"small values":    {valueSize: 256, latency: 500 * time.Microsecond, operations: 1000},
	} {
		settings := experiment.DefaultSettings(experiment.NewRegistry())
		settings.ValueSize = load.FixedSize(tt.valueSize)
		settings.Load.Clients = 2
		settings.Load.Keys = 4
		settings.Node.LogRetention = 32 << 20
		warming := &slicedTrial{
			trial:            &trial{variant: experiment.Variant{Settings: settings}},
			meanLatency:      tt.latency,
			warmupOperations: tt.operations,
		}
		p := &Planner{experiment: &experiment.Experiment{}}
		p.experiment.Measure.FixedWarmup = tt.fixed
		assert.Equal(t, tt.want, p.warmsUpHeaps([]time.Duration{warming.remainingHeapWarmup()}), name)
	}
}
