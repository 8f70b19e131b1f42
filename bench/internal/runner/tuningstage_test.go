package runner

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

func TestScoreExcludesAnyError(t *testing.T) {
	tn := &tuner{metric: results.MetricByKey(results.MetricThroughput), record: &results.Tuning{}}
	for _, outcome := range []results.Outcome{results.OutcomeOK, results.OutcomeLate} {
		m := tn.score(&results.Trial{Outcome: outcome, OpsPerS: 100})
		require.NoError(t, m.Failure)
		assert.InDelta(t, math.Log(100), m.Score, 1e-9)
	}
	for _, trial := range []results.Trial{
		{Outcome: results.OutcomeOK, OpsPerS: 100, Errors: 1},
		{Outcome: results.OutcomeOK, OpsPerS: 100, ShortSliceErrors: 1},
		{Outcome: results.OutcomeOK, OpsPerS: 100, Unfinished: 1},
		{Outcome: results.OutcomeOK, OpsPerS: 100, Violations: []string{"a write was lost"}},
		{Outcome: results.OutcomeInvalid, OpsPerS: 100},
		{Outcome: results.OutcomeOK},
	} {
		assert.Error(t, tn.score(&trial).Failure, "%+v", trial)
	}
}

func TestFitStage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for left, want := range map[time.Duration]time.Duration{
			time.Minute:     2 * time.Second,
			4 * time.Second: time.Second - shortReadBackTime,
			-time.Second:    500 * time.Millisecond,
		} {
			r := &runner{stage: &tuningStage{end: time.Now().Add(left), minMeasurement: 500 * time.Millisecond}}
			r.Experiment = &experiment.Experiment{Measure: experiment.Measure{Duration: 2 * time.Second}}
			r.fitStage(4)
			assert.Equal(t, want, r.Experiment.Measure.Duration)
		}
	})
}

// Clusters that are far slower than the best get fewer slices, and failed ones get none.
func TestScheduleTuningRound(t *testing.T) {
	r := &runner{run: &results.Run{}}
	var trials []*interleavedTrial
	for _, opsPerS := range []float64{100, 60, 5, 1000} {
		trials = append(trials, &interleavedTrial{
			trial:       &trial{testbed: testbed{runner: r}},
			session:     &load.Session{},
			shortSlices: []stats.Slice{{Operations: opsPerS, Seconds: 1}},
		})
	}
	trials[3].Outcome = results.OutcomeFailed

	counts := make([]float64, len(trials))
	random := rand.New(rand.NewPCG(1, 1))
	for round := range minTuningRounds + 50 {
		for _, scheduled := range scheduleTuningRound(trials, round, random) {
			counts[slices.Index(trials, scheduled)]++
		}
	}
	assert.InDeltaSlice(t, []float64{minTuningRounds + 50, minTuningRounds + 50, minTuningRounds + 5, 0}, counts, 1)
}
