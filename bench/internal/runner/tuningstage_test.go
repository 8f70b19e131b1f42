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

// The search's verdict includes penalties, which are noisy for a latency near the limit.
func TestApplySLO(t *testing.T) {
	const improved, nothingBetter = results.TuningImproved, results.TuningNothingBetter
	slo, err := results.ParseSLO("p99<100ms")
	require.NoError(t, err)
	trials := func(milliseconds []int64) (trials []results.Trial) {
		for _, ms := range milliseconds {
			response := map[string]results.Latency{"put": {Count: 1000, P99Ns: ms * int64(time.Millisecond)}}
			trials = append(trials, results.Trial{Response: response})
		}
		return trials
	}
	low := []int64{80, 81, 79, 80}
	barelyMeets := []int64{105, 90, 99, 98}
	barelyMisses := []int64{95, 110, 103, 102}
	for _, c := range []struct {
		name         string
		start, tuned []int64
		lowestRatio  float64
		search, want results.TuningVerdict
	}{
		{"both meet it, with a gain", low, low, 1.1, improved, improved},
		{"both meet it, without a gain", barelyMeets, barelyMeets, 0.97, improved, nothingBetter},
		{"the start misses it by chance", barelyMisses, barelyMeets, 0.97, improved, nothingBetter},
		{"only a slower one meets it", barelyMisses, low, 0.6, nothingBetter, improved},
	} {
		record := &results.Tuning{SLO: slo, Verdict: c.search, Ratio: stats.Estimate{Lo: c.lowestRatio}}
		(&tuner{record: record}).applySLO(nil, trials(c.start), trials(c.tuned))
		assert.Equal(t, c.want, record.Verdict, c.name)
	}
}

func TestOpenLoopMeasurement(t *testing.T) {
	assert.Equal(t, minOpenLoopMeasurement, openLoopMeasurement(5000, 0.999))
	assert.Equal(t, 3*time.Second, openLoopMeasurement(100, 0.5))
	assert.Equal(t, 3*time.Second, openLoopMeasurement(100, 0.99))
	assert.Equal(t, 30*time.Second, openLoopMeasurement(100, 0.999))
	assert.Equal(t, 30*time.Second, openLoopMeasurement(100, 1))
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
