package drift_test

import (
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/drift"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
)

func TestDrift(t *testing.T) {
	for _, rate := range []string{"0", "1000"} {
		t.Run("rate="+rate, func(t *testing.T) {
			steady := runtest.Drifting(nil, rate)
			assert.Empty(t, drift.Check(steady))
			assert.True(t, drift.Of(steady).Equivalent())

			rising := runtest.Drifting(map[string]float64{"v01": 0.5, "v02": 0.5}, rate)
			warnings := drift.Check(rising)
			require.Len(t, warnings, 1)
			assert.Equal(t, warning.Drift, warnings[0].Kind)
			assert.Empty(t, warnings[0].Variants, "the whole run is affected")
			assert.InDelta(t, 1.25, warnings[0].Estimate.Center, 0.05)
			assert.Greater(t, drift.Of(rising).Center, 1.1)
		})
	}
}

// With random pauses, a small difference between the counts of two halves is chance.
func TestDriftWithThinkTime(t *testing.T) {
	drifts := func(thinkTime string, divisor uint64) bool {
		run := runtest.Drifting(map[string]float64{"v01": 0.5, "v02": 0.5}, "0")
		for i := range run.Variants {
			run.Variants[i].Config["think-time"] = thinkTime
		}
		for _, trial := range runtest.TrialsOf(run, "") {
			for i := range trial.Series {
				trial.Series[i].Operations /= divisor
			}
		}
		return len(drift.Check(run)) > 0
	}
	assert.True(t, drifts("10ms", 1), "thousands of operations")
	assert.False(t, drifts("10ms", 100), "dozens of operations")
	assert.True(t, drifts("0s", 100), "dozens of operations without pauses")
}

func TestKnownCausesAreNotDrift(t *testing.T) {
	for name, cause := range map[string]func(*results.Trial){
		"events":   func(trial *results.Trial) { trial.Events = []results.Event{{Description: "kill"}} },
		"overload": func(trial *results.Trial) { trial.Overloaded = true },
	} {
		run := runtest.Drifting(map[string]float64{"v01": -0.5, "v02": -0.5}, "0")
		assert.Empty(t, drift.Check(runtest.EditTrials(run, "", cause)), name)
	}
}

// A variant that slows down is not averaged away by another that speeds up.
func TestOppositeDrifts(t *testing.T) {
	warnings := drift.Check(runtest.Drifting(map[string]float64{"v01": 0.6, "v02": -0.4}, "0"))
	require.Len(t, warnings, 2)
	assert.Equal(t, []string{"v02"}, warnings[1].Variants)
	assert.Less(t, warnings[1].Estimate.Center, 0.9)
}

func TestSpeedByHalfOfAClosedLoop(t *testing.T) {
	ratio := func(operations ...uint64) float64 {
		trial := runtest.Trial("v01", 1, 0)
		trial.WindowS = float64(len(operations))
		for i, n := range operations {
			trial.Series = append(trial.Series, results.Point{OffsetS: float64(i), Operations: n})
		}
		first, second := drift.SpeedByHalf(&trial, &results.Variant{Config: map[string]string{"clients": "4"}})
		return second / first
	}
	assert.InDelta(t, 2, ratio(20, 999, 40), 1e-9, "the middle interval belongs to neither half")
	assert.InDelta(t, 1, ratio(20, 24), 1e-9, "each client may complete one more operation")
	assert.InDelta(t, 1.25, ratio(20, 25), 1e-9)
	assert.True(t, math.IsNaN(ratio(9, 40)), "too few operations")
}

// Each variant is one more chance of a false alarm, so their intervals must hold simultaneously.
func TestConfidenceIsCorrectedForTheNumberOfVariants(t *testing.T) {
	warnings := drift.Check(runtest.Drifting(map[string]float64{"v01": 0.6, "v02": -0.4}, "0"))
	require.Len(t, warnings, 2)
	assert.InDelta(t, stats.Confidence, warnings[0].Estimate.Confidence*warnings[1].Estimate.Confidence, 1e-9)
}
