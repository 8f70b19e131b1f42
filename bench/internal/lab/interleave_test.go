package lab

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

func TestPlanSlices(t *testing.T) {
	for _, tt := range []struct {
		window, latency time.Duration
		want            string
	}{
		{time.Second, time.Millisecond, "15ms 100ms x10"},
		{time.Second, 10 * time.Millisecond, "30ms 200ms x5"},
		{2 * time.Second, 50 * time.Millisecond, "150ms 500ms x4"}, // limited by minSlices
		{2 * time.Second, 150 * time.Millisecond, "450ms 1s x2"},   // but not below minSliceLatencies
		{time.Second, 300 * time.Millisecond, "900ms 1.8s x1"},     // even if the window is shorter
		{50 * time.Millisecond, time.Millisecond, "15ms 50ms x1"},
		{time.Second, 0, "15ms 100ms x10"}, // the latency is unknown
	} {
		planned, rounds := planSlices(tt.window, tt.latency)
		skip, length := longSliceTimes(planned, tt.latency)
		if got := fmt.Sprintf("%v %v x%d", skip, length, rounds); got != tt.want {
			t.Errorf("%v with a latency of %v: %s, want %s", tt.window, tt.latency, got, tt.want)
		}
	}
}

// This process generates the load of all interleaved variants. A trial is charged only with the
// usage during its own slices, minus the proportion of skipped operations.
func TestAttributeUsage(t *testing.T) {
	s := &slicedTrial{
		warmupOperations: 50,
		generatorUsage:   results.Process{CPUS: 2, AllocBytes: 2000, AllocCount: 20},
	}
	var r results.Trial
	r.Processes = map[string]results.Process{
		results.ProcessGenerator: {CPUS: 30, AllocBytes: 30_000, AllocCount: 300},
		"node1":                  {CPUS: 4, AllocBytes: 4000, AllocCount: 40},
	}
	r.Counters = map[string]uint64{"writes": 200}
	s.setGeneratorUsage(&r)
	// Of the warm-up operations, 50 came before the first slice, and 100 were skipped.
	s.attributeUsage(&r, &load.Measurement{Operations: 100, WarmupOperations: 150})
	assert.Equal(t, map[string]results.Process{
		results.ProcessGenerator: {CPUS: 1, AllocBytes: 1000, AllocCount: 10},
		"node1":                  {CPUS: 2, AllocBytes: 2000, AllocCount: 20},
	}, r.Processes)
	assert.Equal(t, map[string]uint64{"writes": 100}, r.Counters)
}

// A slice holds the same number of response times however slow its cluster is.
func TestShortSliceTimes(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		latency      time.Duration
		isSparse     bool
		skip, length time.Duration
	}{
		{latency: 0, skip: 5 * ms, length: 15 * ms},
		{latency: ms, skip: 5 * ms, length: 15 * ms},
		{latency: 20 * ms, skip: 40 * ms, length: 120 * ms},
		{latency: 40 * ms, isSparse: true, skip: 5 * ms, length: 100 * ms},
		{latency: 200 * ms, skip: 400 * ms, length: 1200 * ms},
	} {
		skip, length := shortSliceTimes(tt.latency, tt.isSparse)
		assert.Equal(t, tt.skip, skip, "%+v", tt)
		assert.Equal(t, tt.length, length, "%+v", tt)
	}
}

// A longer duration adds long slices, so that no cluster is suspended until gRPC gives up on it.
func TestPlanLongSlices(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		duration, latency, length time.Duration
		count                     int
	}{
		{duration: time.Second, latency: ms, length: 100 * ms, count: 2},
		{duration: time.Minute, latency: ms, length: 400 * ms, count: 30},
		{duration: time.Minute, latency: 50 * ms, length: time.Second, count: 12},
	} {
		length, count := planLongSlices(tt.duration, tt.latency)
		assert.Equal(t, tt.length, length, "%+v", tt)
		assert.Equal(t, tt.count, count, "%+v", tt)
	}
}

func TestSliceShares(t *testing.T) {
	const third = largeEffectShare
	nine := slices.Repeat([]float64{95}, 9)
	for name, tt := range map[string]struct {
		references   int // the first rates are those of the references
		rates, wants []float64
	}{
		"large effects yield":  {references: 1, rates: []float64{100, 95, 20, 200}, wants: []float64{1, 1, third, third}},
		"only a large effect":  {references: 2, rates: []float64{100, 100, 20}, wants: []float64{1, 1, 1}},
		"no baseline in group": {references: 0, rates: []float64{100, 20}, wants: []float64{1, 1}},
		"many variants": {
			references: 2,
			rates:      append([]float64{100, 100}, nine...),
			wants:      append([]float64{1.5, 1.5}, slices.Repeat([]float64{1}, 9)...),
		},
	} {
		isReference := make([]bool, len(tt.rates))
		for i := range tt.references {
			isReference[i] = true
		}
		assert.Equal(t, tt.wants, comparisonShares(tt.rates, isReference), name)
	}
}

// Over many rounds, each trial gets its share of slices. A large effect gets fewer.
func TestScheduleRound(t *testing.T) {
	var trials []*slicedTrial
	for _, opsPerS := range []float64{100, 90, 5} {
		measured := []stats.Slice{{Operations: opsPerS, Seconds: 1}}
		trials = append(trials, &slicedTrial{trial: new(trial), shortSlices: measured})
	}
	for i, sliced := range trials {
		sliced.trial.variant = &results.Variant{ID: results.VariantID(i)}
		sliced.trial.job.Baseline = results.VariantID(0)
	}

	counts := make([]float64, len(trials))
	order := rand.New(rand.NewPCG(1, 1))
	for range 30 {
		for _, scheduled := range scheduleRound(trials, adaptiveShares(trials), order) {
			counts[slices.Index(trials, scheduled)]++
		}
	}
	assert.InDeltaSlice(t, []float64{30, 30, 10}, counts, 1)
}

// The short slices determine the ratio between the trials, and the long ones their level.
func TestApplyShortSlices(t *testing.T) {
	trials := []results.Trial{
		{
			Variant:    "a",
			Outcome:    results.OutcomeOK,
			LoadResult: results.LoadResult{OpsPerS: 100, BytesPerS: 1000},
		},
		{
			Variant:    "b",
			Outcome:    results.OutcomeOK,
			LoadResult: results.LoadResult{OpsPerS: 100, BytesPerS: 1000},
		},
		{Variant: "c", Outcome: results.OutcomeInvalid, LoadResult: results.LoadResult{OpsPerS: 7}},
	}
	constant := func(opsPerS float64) []stats.Slice {
		return slices.Repeat([]stats.Slice{{Operations: opsPerS, Seconds: 1}}, 3)
	}
	applyShortSlices(5, trials, map[string][]stats.Slice{"a": constant(60), "b": constant(240), "c": constant(1)})

	assert.InDelta(t, 50, trials[0].OpsPerS, 1e-9)
	assert.InDelta(t, 200, trials[1].OpsPerS, 1e-9)
	assert.InDelta(t, 2000, trials[1].BytesPerS, 1e-9)
	assert.Equal(t, &results.ShortSlices{Group: 5, Count: 3}, trials[0].ShortSlices)
	assert.Equal(t, results.Trial{
		Variant:    "c",
		Outcome:    results.OutcomeInvalid,
		LoadResult: results.LoadResult{OpsPerS: 7},
	}, trials[2])
}
