package rank_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/study/rank"
	"raftlab/bench/internal/testsupport/runtest"
)

var quiet = runtest.Quiet

func firstResult(run *results.Run) *analysis.Result { return &all.Summarize(run).Results[0] }

// twoChanges ranks the settings a=1 and b=1.
func twoChanges(a, b []float64) *results.Run {
	return runtest.Ranking(runtest.Throughputs{"v00": quiet, "a=1": a, "b=1": b}, "a=1", "b=1")
}

// A ranking puts failures first, then significant gains and losses by size, then the other
// settings from the narrowest interval to the widest.
func TestRanking(t *testing.T) {
	byID := runtest.Throughputs{
		"v00":                  quiet,
		"lanes=shared":         {1010, 990, 1005, 995, 1000, 1001},
		"codec=proto":          {1100, 900, 1050, 950, 1000, 1010},
		"batching=none":        runtest.Scaled(0.7, quiet),
		"gomaxprocs=1":         runtest.Scaled(1.1, quiet),
		"peer-transport=unary": runtest.Scaled(0.2, quiet),
		"chunking=none":        quiet,
	}
	run := runtest.Ranking(byID,
		"codec=proto", "lanes=shared", "gomaxprocs=1", "batching=none", "peer-transport=unary", "chunking=none")
	runtest.FailVariant(run, "chunking=none", "too large")

	result := firstResult(run)
	var order []string
	for _, c := range result.Comparisons {
		order = append(order, c.Name+" "+string(c.Verdict))
	}
	assert.Equal(t, []string{
		"chunking=none ",
		"peer-transport=unary worse",
		"batching=none worse",
		"gomaxprocs=1 better",
		"lanes=shared equivalent",
		"codec=proto inconclusive",
	}, order)
	assert.Equal(t, "gomaxprocs=1", result.Best)
	assert.Equal(t, 0.95, result.Confidence)

	assert.Equal(t, "v00", firstResult(runtest.Ranking(byID, "batching=none", "lanes=shared")).Best)
}

func TestRankingIgnoresEffectsBelowMargin(t *testing.T) {
	run := twoChanges(runtest.Scaled(1.03, quiet), quiet)
	run.Experiment.Margin = 0.05
	result := firstResult(run)
	assert.True(t, result.Comparisons[0].Ratio.Significant())
	assert.Equal(t, "v00", result.Best)
}

// A ranking is inconclusive if it has found no effect, but may have missed a gain.
func TestInconclusiveRanking(t *testing.T) {
	half := runtest.Scaled(0.5, quiet)
	assert.Equal(t, analysis.Inconclusive, firstResult(twoChanges(quiet, runtest.MayGain)).Kind)
	assert.Equal(t, analysis.Inconclusive, firstResult(twoChanges(quiet, nil)).Kind)
	assert.Equal(t, analysis.Inconclusive, firstResult(twoChanges(quiet, runtest.MayLose)).Kind)
	assert.Equal(t, rank.ResultKind, firstResult(twoChanges(quiet, quiet)).Kind)
	assert.Equal(t, rank.ResultKind, firstResult(twoChanges(half, runtest.MayGain)).Kind)
}

// withCombination returns a ranking in which g=1 and h=2 help. Their combination has the given
// throughput relative to the baseline, or is not measured if that is 0.
func withCombination(combined float64) *results.Run {
	run := runtest.Ranking(runtest.Throughputs{
		"v00": quiet,
		"g=1": runtest.Scaled(1.25, quiet),
		"h=1": runtest.Scaled(1.2, quiet),
		"h=2": runtest.Scaled(1.3, quiet),
		"i=1": runtest.Scaled(0.5, quiet),
		"j=1": quiet,
	}, "g=1", "h=1", "h=2", "i=1", "j=1")
	run.Experiment.Margin = 0.05
	if combined == 0 {
		return run
	}
	run.Variants = append(run.Variants, runtest.WithRole(results.RoleCombined, runtest.Variant("v99", "g=1/h=2", "v00")))
	for i, opsPerS := range runtest.Scaled(2, quiet) { // the machine is now twice as fast
		repetition := len(quiet) + i + 1
		run.Trials = append(run.Trials,
			runtest.Trial("v00", repetition, opsPerS), runtest.Trial("v99", repetition, opsPerS*combined))
	}
	return run
}

// Settings that each help are recommended together only if the combination was measured to be
// better. Two settings that gain 25% each can lose 33% together.
func TestCombination(t *testing.T) {
	for combined, best := range map[float64]string{0: "h=2", 1.6: "v99", 1.31: "h=2", 1.1: "h=2", 0.67: "h=2"} {
		assert.Equal(t, best, firstResult(withCombination(combined)).Best, combined)
	}
}

func TestUnconfirmedCombinations(t *testing.T) {
	want := []rank.Combination{{Baseline: "v00", Params: map[string]string{"g": "1", "h": "2"}}}
	assert.Equal(t, want, rank.UnconfirmedCombinations(withCombination(0)))
	assert.Empty(t, rank.UnconfirmedCombinations(withCombination(1.1)), "it has been measured")
	assert.Empty(t, rank.UnconfirmedCombinations(twoChanges(runtest.Scaled(1.25, quiet), quiet)),
		"only one setting helps")
}

// A result rests on the smallest number of repetitions that any of its variants has.
func TestRepetitionsOfResult(t *testing.T) {
	run := twoChanges(runtest.Scaled(1.2, quiet[:3]), quiet)
	result := firstResult(run)
	assert.Equal(t, 3, result.Repetitions)
	assert.Equal(t, analysis.Inconclusive, result.Kind)
}

func TestNoRankingWithoutWorkingBaseline(t *testing.T) {
	run := twoChanges(quiet, quiet)
	runtest.FailVariant(run, "v00", "too large")
	assert.Equal(t, analysis.KeepBaseline, firstResult(run).Kind)
	assert.Equal(t, "a=1", firstResult(run).Best)
}

func TestNoRankingWithTwoBaselines(t *testing.T) {
	byID := runtest.Throughputs{"v00": quiet, "a=1": runtest.Scaled(0.5, quiet), "a=2": quiet}
	run := runtest.Ranking(byID, "a=1", "a=2")
	run.Variants[2].Baseline = true
	assert.NotEqual(t, rank.ResultKind, firstResult(run).Kind)
}
