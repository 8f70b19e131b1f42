package tune

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/tune/space"
	"raftlab/bench/internal/testsupport/labtest"
)

func TestScoreExcludesAnyError(t *testing.T) {
	s := &schedule{metric: results.MetricByKey(results.MetricThroughput), record: &results.Tuning{}}
	for _, outcome := range []results.Outcome{results.OutcomeOK, results.OutcomeLate} {
		m := s.score(&results.Trial{Outcome: outcome, OpsPerS: 100})
		require.NoError(t, m.Failure)
		assert.InDelta(t, math.Log(100), m.Score, 1e-9)
	}
	for _, trial := range []results.Trial{
		{Outcome: results.OutcomeOK, OpsPerS: 100, Errors: 1},
		{Outcome: results.OutcomeOK, OpsPerS: 100, ShortSliceErrors: 1},
		{Outcome: results.OutcomeOK, OpsPerS: 100, Unfinished: 1},
		{Outcome: results.OutcomeOK, OpsPerS: 100, Violations: []string{"a write was lost"}},
		{Outcome: results.OutcomeOK, OpsPerS: 100, Warnings: results.Warnings{results.WarnFollowerBehind.New()}},
		{Outcome: results.OutcomeFailed, OpsPerS: 100, Limit: &results.Limit{Kind: results.LimitFollowerFallsBehind}},
		{Outcome: results.OutcomeInvalid, OpsPerS: 100},
		{Outcome: results.OutcomeOK},
	} {
		assert.Error(t, s.score(&trial).Failure, "%+v", trial)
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
		(&schedule{record: record}).applySLO(nil, trials(c.start), trials(c.tuned))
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

func newRunner(t *testing.T, budget time.Duration) *study.Runner {
	t.Helper()
	e, err := space.NewExperiment(experiment.NewRegistry())
	require.NoError(t, err)
	e.Metric = results.MetricThroughput
	configs, err := space.New(e, nil, nil)
	require.NoError(t, err)
	return study.NewRunner(Study{Space: configs, Budget: budget}, study.NewRun(e, configs.Matrix), e, configs.Matrix)
}

// The run's trials are only those that confirm the best configuration.
func TestTuningConfirmsTheBestConfiguration(t *testing.T) {
	const budget = 3 * time.Minute
	s := newRunner(t, budget)
	random := rand.New(rand.NewPCG(1, 1))
	l := labtest.Lab{Complete: func(j lab.Job, trial *results.Trial) {
		trial.OpsPerS *= 1 + 0.01*random.Float64()
		if j.Variant.Params["lanes"] == "shared" {
			trial.OpsPerS *= 1.5
		}
	}}
	l.Run(t, s)

	assert.Equal(t, results.TuningImproved, s.Run.Tuning.Verdict)
	require.Len(t, s.Run.Tuning.Changes, 1)
	assert.Equal(t, "lanes", s.Run.Tuning.Changes[0].Name)
	assert.LessOrEqual(t, s.Run.Ended.Sub(s.Run.Started), budget+2*time.Minute, "the sustained check comes on top")
	assert.Equal(t, lab.Racing, l.Batches[0].Slicing)
	require.NotEmpty(t, s.Run.Trials)
	for _, trial := range s.Run.Trials {
		assert.Equal(t, trial.Variant == results.TunedID, trial.OpsPerS >= 1500)
	}
}
