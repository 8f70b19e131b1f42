package lab

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
)

// Stalls lower the throughput and leave the median latency as it is.
func TestSlowdownByStalls(t *testing.T) {
	for name, tt := range map[string]struct {
		first  []uint64 // operations in the first intervals; the others have 1000
		afterS float64
	}{
		"noise":              {first: []uint64{1100}},
		"a cold start":       {first: []uint64{200, 500}},
		"a brief burst":      {first: []uint64{2000}, afterS: 0.5},
		"cold and then fast": {first: []uint64{900, 2000, 2000, 2000}, afterS: 2},
	} {
		intervals := slices.Repeat([]load.Interval{{Operations: 1000, P50: time.Millisecond}}, minWarmupIntervals)
		for i, operations := range tt.first {
			intervals[i].Operations = operations
		}
		got := cmp.Or(newObservation(intervals).slowdown, &results.Slowdown{})
		assert.Equal(t, tt.afterS, got.AfterS, name)
	}
}

func TestSlowdownOfOnePilot(t *testing.T) {
	for name, tt := range map[string]struct {
		factor, otherTolerance float64
		counts                 bool
	}{
		"a calm pilot refutes it": {factor: 1.3, otherTolerance: minTolerance},
		"a noisy pilot cannot":    {factor: 1.3, otherTolerance: maxTolerance, counts: true},
		"too large for noise":     {factor: 2, otherTolerance: minTolerance, counts: true},
	} {
		c := calibration{starts: []observation{
			{slowdown: &results.Slowdown{Factor: tt.factor}},
			{tolerance: tt.otherTolerance},
		}}
		assert.Equal(t, tt.counts, c.slowdown() != nil, name)
	}
}
