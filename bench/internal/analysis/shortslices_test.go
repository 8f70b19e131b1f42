package analysis_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
)

// Two repetitions in short slices are enough for all three verdicts, although the machine's speed
// doubles between them. In long slices they give no interval.
func TestVerdictsFromShortSlices(t *testing.T) {
	variants := []results.Variant{
		runtest.Baseline("base", "chunk-size=1MiB"),
		runtest.WithRole(results.RoleAA, runtest.Variant("aa", "chunk-size=1MiB")),
		runtest.Variant("slow", "chunk-size=4KiB"),
		runtest.Variant("same", "chunk-size=256KiB"),
		runtest.Variant("noisy", "chunk-size=4MiB"),
	}
	run := runtest.New(variants, runtest.Throughputs{
		"base":  {1005, 1990},
		"aa":    {995, 2010},
		"slow":  {800, 1610},
		"same":  {1000, 1980},
		"noisy": {1100, 1800},
	})
	run.Experiment.Repetitions = 2
	for _, c := range runtest.FirstResult(run).Comparisons() {
		assert.False(t, c.Ratio.HasInterval(), c.Variant)
	}

	for i := range run.Trials {
		trial := &run.Trials[i]
		trial.ShortSlices = &results.ShortSlices{Group: trial.Repetition, Count: 20, LogVariance: 1e-4}
		if trial.Variant == "noisy" {
			trial.ShortSlices.LogVariance = 1e-2
		}
	}
	result := runtest.FirstResult(run)
	require.Equal(t, stats.Confidence, result.Confidence)
	verdicts := map[string]stats.Verdict{}
	for _, c := range append(result.Comparisons(), runtest.Summarize(run).Controls...) {
		verdicts[c.Variant] = c.Verdict
	}
	assert.Equal(t, map[string]stats.Verdict{
		"aa":    stats.Equivalent,
		"slow":  stats.Worse,
		"same":  stats.Equivalent,
		"noisy": stats.Inconclusive,
	}, verdicts)
	assert.InEpsilon(t, 0.8, result.Row("slow").Comparison.Ratio.Center, 0.01)
}

// A variant that never shared a group with its baseline is still compared with it.
func TestShortSlicesInSplitGroups(t *testing.T) {
	variants := []results.Variant{
		runtest.Baseline("base", "codec=proto"),
		runtest.Variant("apart", "codec=zero-copy"),
	}
	run := runtest.New(variants, runtest.Throughputs{"base": {1000, 1010, 990, 1005}, "apart": {500, 510, 490, 500}})
	run.Experiment.Repetitions = 4
	for i := range run.Trials {
		run.Trials[i].ShortSlices = &results.ShortSlices{Group: i + 1, Count: 20, LogVariance: 1e-4}
	}
	apart := runtest.FirstResult(run).Row("apart").Comparison
	require.Equal(t, stats.Worse, apart.Verdict)
	assert.InEpsilon(t, 0.5, apart.Ratio.Center, 0.01)
}

func inShortSlices(t *results.Trial) {
	t.ShortSlices = &results.ShortSlices{Group: t.Repetition, Count: 20, LogVariance: 1e-4}
}

func TestShortSlicesNeedFewerRepetitions(t *testing.T) {
	needed := func(metric string, edits ...edit) int {
		return analysis.MinRepetitions(metric, analyze(pair(1, edits...)).Samples(baselineID))
	}
	assert.Equal(t, stats.MinPooledRepetitions, needed(results.MetricThroughput, inTrials(bothIDs, inShortSlices)))
	assert.Equal(t, stats.MinRepetitions, needed(results.MetricP99, inTrials(bothIDs, inShortSlices)))
	assert.Equal(t, stats.MinRepetitions, needed(results.MetricThroughput))
}

// Trials in long slices are exposed to the drift of the machine, so they must not replace a precise interval.
func TestShortSlicesOutweighLongOnes(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"x=a": runtest.Quiet, "x=b": {800, 802, 798, 801, 400, 1400}})
	runtest.EditTrials(run, bothIDs, func(t *results.Trial) {
		if t.Repetition <= 4 {
			inShortSlices(t)
		}
	})
	assert.Equal(t, stats.Worse, compare(run, results.MetricThroughput).Verdict)
}

// Even in a single repetition, the A/A control is a second measurement of the baseline.
func TestControlInShortSlicesCountsAsBaseline(t *testing.T) {
	run := runtest.EditTrials(withControl([]float64{800}, []float64{2000}, []float64{1250}), "", inShortSlices)
	assert.InEpsilon(t, 2, compare(run, results.MetricThroughput).Ratio.Center, 1e-9)
}

func TestTrialsThatSayNothingAboutShortSlices(t *testing.T) {
	for name, change := range map[string]func(*results.Trial){
		"they were not interleaved with the pair": func(t *results.Trial) { t.ShortSlices.Group += 100 },
		"their values are empty":                  func(t *results.Trial) { t.BytesPerS = 0 },
	} {
		run := runtest.Comparison(runtest.Throughputs{
			"x=a": runtest.Quiet[:3], "x=b": {800, 805, 795}, "x=c": runtest.Noisy[:3],
		})
		runtest.EditTrials(run, "", func(t *results.Trial) {
			inShortSlices(t)
			t.BytesPerS = 256 * t.OpsPerS
		})
		runtest.EditTrials(run, "v03", change)
		assert.Equal(t, stats.Worse, compare(run, results.MetricBytesPerSecond).Verdict, name)
	}
}

// The error rate remains that of the window, because only that has counted the operations that succeeded.
func TestErrorsOfShortSlicesAreCounted(t *testing.T) {
	run := runtest.EditTrials(runtest.OneLoad([]float64{1000, 1000}), "", func(trial *results.Trial) {
		runtest.SetErrors(trial, 1000, 1)
		trial.ShortSliceErrors = 20
	})
	v := runtest.Summarize(run).Variants[0]
	assert.EqualValues(t, 42, v.Errors)
	assert.InDelta(t, 21, v.Metrics[results.MetricFailedOps].Center, 1e-9)
	assert.Nil(t, runtest.FirstResult(run).Rows[0].Problem)
}
