package gate_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/runtest"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study/studytest"
)

// timeoutRun returns an open-loop run of two variants. The second responds ten times faster, but
// has the given error rate in each repetition.
func timeoutRun(errorRates []float64) *results.Run {
	variants := []results.Variant{
		runtest.Baseline("v01", "attempt-timeout=0s"),
		runtest.Variant("v02", "attempt-timeout=5ms", "v01"),
	}
	for i := range variants {
		variants[i].Config = map[string]string{"rate": "5000"}
	}
	run := &results.Run{
		Complete:   true,
		Variants:   variants,
		Experiment: results.ExperimentInfo{Metric: results.MetricAuto, Margin: 0.05, Axes: []string{"attempt-timeout"}},
	}
	random := rand.New(rand.NewPCG(21, 22))
	const operations = 2000
	addTrial := func(id string, repetition int, minLatencyNs, errorRate float64) {
		failed := int(errorRate * operations)
		h := load.NewHistogram()
		for range operations - failed {
			h.Record(time.Duration((1+random.Float64())*minLatencyNs), 1)
		}
		trial := runtest.Trial(id, repetition, float64(operations-failed))
		trial.Errors = uint64(failed)
		trial.Response = runtest.Overall(results.NewLatency(h, trial.Errors))
		run.Trials = append(run.Trials, trial)
	}
	for i, errorRate := range errorRates {
		addTrial("v01", i+1, 50e6, 0)
		addTrial("v02", i+1, 5e6, errorRate)
	}
	return run
}

// Failing the slow operations improves the percentiles of the rest. That must not win a comparison.
func TestTimeoutsDoNotWin(t *testing.T) {
	const keep = "Keep attempt-timeout=0s: no other variant handles this load."
	excluded := []string{"attempt-timeout=5ms is excluded: too many errors to measure p99 latency"}
	for _, tt := range []struct {
		name       string
		errorRates []float64
		verdict    stats.Verdict
		conclusion string
		failures   []string
		gate       string
	}{
		{
			name:       "no errors",
			errorRates: []float64{0, 0, 0, 0},
			verdict:    stats.Better,
			conclusion: "Use attempt-timeout=5ms: p99 9.95 ms, -90% vs. attempt-timeout=0s (95% CI [-90%, -90%]).",
			gate:       "^PASSED",
		},
		{
			name:       "too few errors to affect p99",
			errorRates: []float64{0.005, 0.005, 0.005, 0.005},
			verdict:    stats.Better,
			conclusion: "Use attempt-timeout=5ms: p99 9.98 ms, -90% vs. attempt-timeout=0s (95% CI [-90%, -90%]).",
			gate:       `^REGRESSION: 0\.5% of operations failed\.$`,
		},
		{
			name:       "more errors",
			errorRates: []float64{0.02, 0.03, 0.02, 0.03},
			conclusion: keep,
			failures:   excluded,
			gate:       `^REGRESSION: 2\.5% of operations failed\.$`,
		},
		{
			name:       "errors in half of the repetitions",
			errorRates: []float64{0.03, 0, 0.03, 0},
			conclusion: keep,
			failures:   excluded,
			gate:       `^INCONCLUSIVE: too many errors to measure p99 latency\.$`,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			run := timeoutRun(tt.errorRates)
			doc := studytest.Describe(t, run)
			assert.Equal(t, tt.verdict, doc.Results[0].Comparisons[0].Verdict)
			assert.Equal(t, tt.conclusion, doc.Conclusion)
			assert.ElementsMatch(t, tt.failures, doc.Failures)

			run.Experiment.MaxRegression = 0.05
			assert.Regexp(t, tt.gate, studytest.Describe(t, run).Conclusion)
		})
	}
}

// Two variants whose p99 falls on failed operations are not equivalent, although the values are
// equal.
func TestBothPercentilesFail(t *testing.T) {
	run := timeoutRun([]float64{0.05, 0.05, 0.05, 0.05})
	for _, trial := range runtest.TrialsOf(run, "v01") {
		runtest.SetErrors(trial, 1000, 100)
	}
	v := analysis.Summarize(run).Variants[1]
	assert.Empty(t, v.Verdict)
	assert.Zero(t, v.Ratio)
	assert.Equal(t, "9.1% of the operations failed with attempt-timeout=0s (the most of 2 affected variants). "+
		"No variant has a value for p99 latency: too many operations failed.", studytest.Describe(t, run).Conclusion)

	row := evaluate(run, 0.05).Rows[0]
	assert.Equal(t, analysis.GateInconclusive, row.Gate)
	assert.Equal(t, &analysis.Problem{Kind: analysis.ProblemPercentileFailed}, row.Problem)
}
