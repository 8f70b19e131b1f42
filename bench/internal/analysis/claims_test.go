package analysis

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
)

// Intervals around quiet that include no difference: [-14%, +16%] and [-27%, +5%].
var (
	mayGain = []float64{1130, 870, 1130, 870, 1130, 870}
	mayLose = []float64{1000, 760, 1000, 760, 1000, 760}
)

// comparedWithFirst makes a run in which the first of the variants, in the order of their names, is the baseline.
func comparedWithFirst(ops map[string][]float64) *results.Run {
	run := arms("a", ops)
	run.Variants[0].Baseline = true
	for i := 1; i < len(run.Variants); i++ {
		run.Variants[i].BaselineID = "v01"
	}
	return run
}

// A variant is the best only if it beats the runner-up, however far it is ahead of the baseline.
func TestBestBeatsTheRunnerUp(t *testing.T) {
	ops := map[string][]float64{
		"size=a": {10, 10.1, 9.9, 10},
		"size=b": {28.6, 27.8, 28.4, 28},
		"size=c": {28, 28.3, 27.8, 28.3},
	}
	a := Summarize(comparedWithFirst(ops)).Results[0]
	assert.Equal(t, "v02", a.Best)
	assert.Equal(t, []string{"v03"}, a.Contenders)
	assert.False(t, a.SignificantlyBest())
	assert.Contains(t, a.Sentence, "But size b is not significantly better than size c.")

	ops["size=c"] = scaled(0.8, ops["size=c"])
	a = Summarize(comparedWithFirst(ops)).Results[0]
	assert.True(t, a.SignificantlyBest())
	assert.NotContains(t, a.Sentence, "But")
}

// A wide interval is no reason to keep anything, and no evidence that there is no difference.
func TestNoAdviceFromWideIntervals(t *testing.T) {
	ranking := func(first, second []float64) *results.Run {
		return changed(map[string][]float64{"v00": quiet, "a=1": first, "b=1": second}, "a=1", "b=1")
	}
	latencyByLoad := arms("a", map[string][]float64{"clients=1": quiet, "clients=2": scaled(0.5, quiet)})
	latencyByLoad.Experiment.Metric = "p99-latency-ns"
	for want, run := range map[string]*results.Run{
		`^Not decided: something could still be up to 1\d % better than codec a\. Measured: an inconclusive result`: comparedWithFirst(
			map[string][]float64{"codec=a": quiet, "codec=b": mayGain}),
		`^Keep codec a: an inconclusive result with codec b \(2\d % less to \d % more\)\.$`: comparedWithFirst(
			map[string][]float64{"codec=a": quiet, "codec=b": mayLose}),
		`^Not decided: something could still be up to 1\d % better than clients 1\.`: arms("a",
			map[string][]float64{"clients=1": quiet, "clients=2": mayGain}),
		`^Not decided: something could still be up to \d+ % better than the baseline\.$`: ranking(quiet, mayGain),
		`^No gain is significant, but something could still be up to \d+ % better than the defaults\. Avoid a 1\.$`: ranking(
			scaled(0.5, quiet), mayGain),
		`^Keep the defaults\.$`: ranking(quiet, mayLose),
		`^No load has a significantly lower p99 latency than clients 1\.$`: latencyByLoad,
	} {
		assert.Regexp(t, want, Summarize(run).Results[0].Sentence)
	}
}

// A variant that an interrupted run never measured has not failed, and has not lost.
func TestUnmeasuredVariantIsNotJudged(t *testing.T) {
	for _, run := range []*results.Run{
		changed(map[string][]float64{"v00": quiet, "a=1": quiet}, "a=1", "b=1"),
		changed(map[string][]float64{"v00": quiet, "a=1": scaled(0.5, quiet)}, "a=1", "b=1"),
		comparedWithFirst(map[string][]float64{"b=0": quiet, "b=1": nil}),
		comparedWithFirst(map[string][]float64{"b=1": nil, "b=2": quiet}),
	} {
		sentence := Summarize(run).Results[0].Sentence
		assert.Contains(t, sentence, "there is no valid measurement of b 1")
		assert.NotRegexp(t, `Keep|Use|Avoid.*b 1`, sentence)
	}
}

// One variant that slows down is not averaged away by another that speeds up.
func TestUnsteadyVariant(t *testing.T) {
	warnings := auditSteady(drifting(map[string]float64{"v01": 0.6, "v02": -0.4}, "0"))
	require.Len(t, warnings, 2)
	assert.Regexp(t, `^a=2: rates were not steady: \d+ % less`, warnings[1].Text)
}
