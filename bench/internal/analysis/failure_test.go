package analysis_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// A variant has not failed because of one failed trial, or of several that are not consecutive.
func TestFailedVariants(t *testing.T) {
	outcomes := map[rune]results.Outcome{'v': results.OutcomeOK, 'i': results.OutcomeInvalid, 'x': results.OutcomeFailed}
	for trials, want := range map[string]bool{
		"": false, "v": false, "i": false, "vxvxv": false, "xv": false, "vx": false, "xixix": false,
		"x": true, "xx": true, "vvxx": true,
	} {
		run := &results.Run{}
		for _, letter := range trials {
			run.Trials = append(run.Trials, results.Trial{
				Variant: "v01", Kind: results.TrialMeasured, Outcome: outcomes[letter], Problem: string(letter),
			})
		}
		problem, failed := run.FailedVariants()["v01"]
		assert.Equal(t, want, failed, trials)
		assert.Equal(t, want, problem == "x", trials)
	}
}

// A variant that fails in some repetitions keeps the results of the others, with a warning.
func TestOneFailedTrial(t *testing.T) {
	run := runOf(throughputs{"clients=1": quiet, "clients=2": quiet})
	bad := &run.Trials[2]
	bad.Downgrade(results.OutcomeFailed, "1 operation got no response")

	v := analysis.Summarize(run).Variants[0]
	assert.False(t, v.Failed)
	assert.Equal(t, len(quiet)-1, v.Trials)
	assert.Equal(t, len(quiet)-1, v.Metrics["ops/s"].N)
	assert.Equal(t, 1000.0, v.Metrics["ops/s"].Center)
	assert.Equal(t, []*results.Trial{bad}, run.InvalidTrials())
	assert.Regexp(t, "^excluded 1 of 12 trials as invalid", describe(t, run).Warnings[0].Text)

	g := gate(twoBuilds(runOf(throughputs{"clients=1": quiet}), run), 0.05)
	assert.Equal(t, analysis.GatePassed, g.Status)
	assert.Nil(t, g.Rows[0].Problem)

	// After the run gives up on a variant, the variant keeps its earlier results.
	const problem = "no operation was acknowledged"
	for _, trial := range trialsOf(run, "v01")[3:] {
		trial.Downgrade(results.OutcomeFailed, problem)
	}
	v = analysis.Summarize(run).Variants[0]
	assert.True(t, v.Failed)
	assert.Equal(t, problem, v.Error)
	assert.Equal(t, 2, v.Trials)
	assert.NotZero(t, v.Metrics["ops/s"].Center)
	assert.Empty(t, run.InvalidTrials(), "the trials of a failed variant are not listed as invalid")
}

// Percentiles match those of a sorted list that has the failed operations at its end.
func TestPercentilesIncludeFailedOperations(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		succeeded := rapid.SliceOfN(rapid.Int64Range(1, int64(time.Second)), 1, 400).Draw(t, "succeeded")
		failed := rapid.IntRange(0, 400).Draw(t, "failed")
		h := load.NewHistogram()
		for _, ns := range succeeded {
			h.Record(time.Duration(ns), 1)
		}
		l := results.NewLatency(h, uint64(failed))

		all := slices.Concat(succeeded, slices.Repeat([]int64{results.FailedLatencyNs}, failed))
		slices.Sort(all)
		for permille, got := range map[int]int64{500: l.P50Ns, 900: l.P90Ns, 990: l.P99Ns, 999: l.P999Ns, 1000: l.MaxNs} {
			rank := (permille*len(all) + 999) / 1000 // rounded up
			want := all[rank-1]
			require.GreaterOrEqual(t, got, want, "quantile %d/1000", permille)
			require.LessOrEqual(t, got, min(want+want/1000, results.FailedLatencyNs), "quantile %d/1000", permille)
		}
		require.EqualValues(t, len(succeeded), l.Count, "the count excludes failed operations")
		require.LessOrEqual(t, l.MeanNs, 1.001*float64(time.Second), "the mean excludes failed operations")
	})
	assert.Zero(t, results.NewLatency(load.NewHistogram(), 7), "no operation succeeded")
}

// timeoutRun returns an open-loop run of two variants. The second responds ten times faster, but
// has the given error rate in each repetition.
func timeoutRun(errorRates []float64) *results.Run {
	variants := []results.Variant{
		newBaseline("v01", "attempt-timeout=0s"),
		newVariant("v02", "attempt-timeout=5ms", "v01"),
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
		trial := newTrial(id, repetition, float64(operations-failed))
		trial.Errors = uint64(failed)
		trial.Response = overall(results.NewLatency(h, trial.Errors))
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
			doc := describe(t, run)
			assert.Equal(t, tt.verdict, doc.Results[0].Comparisons[0].Verdict)
			assert.Equal(t, tt.conclusion, doc.Conclusion)
			assert.ElementsMatch(t, tt.failures, doc.Failures)

			run.Experiment.MaxRegression = 0.05
			assert.Regexp(t, tt.gate, describe(t, run).Conclusion)
		})
	}
}

// A variant with an error rate above 1% is not recommended, however fast its other operations are.
func TestErrorRateExcludesVariant(t *testing.T) {
	run := comparisonOf(throughputs{"a=1": quiet, "a=2": scaled(1.5, quiet)})
	for _, trial := range trialsOf(run, "v02") {
		trial.Errors = trial.Operations / 30
	}
	doc := describe(t, run)
	assert.Equal(t, "Keep a=1: no other variant handles this load.", doc.Conclusion)
	assert.Equal(t, []string{"a=2 is excluded: 3.21% of operations failed"}, doc.Failures)
}

// Two variants whose p99 falls on failed operations are not equivalent, although the values are
// equal.
func TestBothPercentilesFail(t *testing.T) {
	run := timeoutRun([]float64{0.05, 0.05, 0.05, 0.05})
	for _, trial := range trialsOf(run, "v01") {
		setErrors(trial, 1000, 100)
	}
	v := analysis.Summarize(run).Variants[1]
	assert.Empty(t, v.Verdict)
	assert.Zero(t, v.Ratio)
	assert.Equal(t, "9.1% of the operations failed with attempt-timeout=0s (the most of 2 affected variants). "+
		"No variant has a value for p99 latency: too many operations failed.", describe(t, run).Conclusion)

	row := gate(run, 0.05).Rows[0]
	assert.Equal(t, analysis.GateInconclusive, row.Gate)
	assert.Equal(t, &analysis.Problem{Kind: analysis.ProblemPercentileFailed}, row.Problem)
}
