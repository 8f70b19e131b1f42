package rank_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/runtest"
	"raftlab/bench/internal/study/rank"
	"raftlab/bench/internal/study/studytest"
)

// A ranking puts failures first, then significant gains and losses by size, then the other
// settings from the narrowest interval to the widest.
func TestRanking(t *testing.T) {
	byID := runtest.Throughputs{
		"v00":                  runtest.Quiet,
		"lanes=shared":         {1010, 990, 1005, 995, 1000, 1001},
		"codec=proto":          {1100, 900, 1050, 950, 1000, 1010},
		"batching=none":        runtest.Scaled(0.7, runtest.Quiet),
		"gomaxprocs=1":         runtest.Scaled(1.1, runtest.Quiet),
		"peer-transport=unary": runtest.Scaled(0.2, runtest.Quiet),
		"chunking=none":        runtest.Quiet,
	}
	run := runtest.Ranking(byID,
		"codec=proto", "lanes=shared", "gomaxprocs=1", "batching=none", "peer-transport=unary", "chunking=none")
	runtest.FailVariant(run, "chunking=none", "too large")

	doc := studytest.Describe(t, run)
	var order []string
	for _, c := range doc.Results[0].Comparisons {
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
	assert.Equal(t, "Largest slowdowns: peer-transport=unary (-80%), batching=none (-30%). "+
		"If nodes share cores, try gomaxprocs=1: +10% throughput (95% CI [+10%, +10%]).", doc.Conclusion)
	assert.Equal(t, []string{"chunking=none failed: too large"}, doc.Failures)
	assert.Equal(t, 0.95, doc.Results[0].Confidence)

	withoutGain := runtest.Ranking(byID, "batching=none", "lanes=shared", "peer-transport=unary")
	assert.Equal(t, "Largest slowdowns: peer-transport=unary (-80%), batching=none (-30%). Keep the defaults.",
		studytest.FirstResult(t, withoutGain).Conclusion)
}

func TestRankingIgnoresEffectsBelowMargin(t *testing.T) {
	run := runtest.Ranking(runtest.Throughputs{"v00": runtest.Quiet, "packing=entry": runtest.Scaled(0.97, runtest.Quiet)}, "packing=entry")
	run.Experiment.Margin = 0.05
	result := studytest.FirstResult(t, run)
	assert.True(t, result.Comparisons[0].Ratio.Significant())
	assert.Equal(t, "Keep the defaults: every setting is equivalent within 3%.", result.Conclusion)
}

func TestNoisyRankingIsInconclusive(t *testing.T) {
	run := runtest.Ranking(runtest.Throughputs{"v00": runtest.Quiet, "a=1": {2000, 500, 1500, 700, 900, 1000}}, "a=1")
	assert.Equal(t, analysis.Inconclusive, studytest.FirstResult(t, run).Kind)
}

// Settings that each help are recommended together only if the combination was measured to be
// better. Two settings that gain 25% each can lose 33% together.
func TestCombination(t *testing.T) {
	byID := runtest.Throughputs{
		"v00": runtest.Quiet,
		"g=1": runtest.Scaled(1.25, runtest.Quiet),
		"h=1": runtest.Scaled(1.2, runtest.Quiet),
		"h=2": runtest.Scaled(1.3, runtest.Quiet),
		"i=1": runtest.Scaled(0.5, runtest.Quiet),
		"j=1": runtest.Quiet,
	}
	assert.Empty(t, rank.UnconfirmedCombinations(runtest.Ranking(byID, "g=1", "i=1", "j=1")), "only one setting helps")

	const (
		slowdown = "Largest slowdown: i=1 (-50%). "
		tryBest  = slowdown + "Try h=2: +30% throughput (95% CI [+30%, +30%]). "
	)
	for _, tt := range []struct {
		combined float64 // throughput relative to the baseline; 0 if it was not measured
		best     string
		want     string
	}{
		{combined: 0, best: "h=2", want: tryBest + "2 other settings also helped, but the combination was not measured."},
		{combined: 1.6, best: "v99", want: slowdown + "Try the combination g=1 h=2: +60% throughput"},
		{combined: 1.31, best: "h=2", want: tryBest + "The combination g=1 h=2 is not clearly better: +31% throughput"},
		{combined: 0.67, best: "h=2", want: tryBest + "The combination g=1 h=2 is worse than that: -33% throughput"},
		{combined: 1.1, best: "h=2", want: tryBest + "The combination g=1 h=2 is worse than that: +10% throughput"},
	} {
		run := runtest.Ranking(byID, "g=1", "h=1", "h=2", "i=1", "j=1")
		run.Experiment.Margin = 0.05
		unconfirmed := []rank.Combination{{Baseline: "v00", Params: map[string]string{"g": "1", "h": "2"}}}
		if tt.combined > 0 { // in additional repetitions, during which the machine is twice as fast
			unconfirmed = nil
			run.Variants = append(run.Variants, runtest.WithRole(results.RoleCombined, runtest.Variant("v99", "g=1/h=2", "v00")))
			for i, opsPerS := range runtest.Scaled(2, runtest.Quiet) {
				repetition := len(runtest.Quiet) + i + 1
				run.Trials = append(run.Trials,
					runtest.Trial("v00", repetition, opsPerS), runtest.Trial("v99", repetition, opsPerS*tt.combined))
			}
		}
		assert.Equal(t, unconfirmed, rank.UnconfirmedCombinations(run))
		result := studytest.FirstResult(t, run)
		assert.Contains(t, result.Conclusion, tt.want)
		assert.Equal(t, tt.best, result.Best)
	}
}

// A result rests on the smallest number of repetitions that any of its variants has.
func TestRepetitionsOfResult(t *testing.T) {
	run := runtest.Ranking(runtest.Throughputs{"v00": runtest.Quiet, "a=1": runtest.Scaled(1.2, runtest.Quiet[:3]), "a=2": runtest.Quiet}, "a=1", "a=2")
	result := studytest.FirstResult(t, run)
	assert.Equal(t, 3, result.Repetitions)
	assert.Equal(t, analysis.Inconclusive, result.Kind)
}

func TestNoRankingWithoutWorkingBaseline(t *testing.T) {
	run := runtest.Ranking(runtest.Throughputs{"v00": runtest.Quiet, "a=1": runtest.Quiet, "a=2": runtest.Quiet}, "a=1", "a=2")
	runtest.FailVariant(run, "v00", "too large")
	doc := studytest.Describe(t, run)
	assert.Equal(t, "Use a=1: a=2 is equivalent within 1% (95% CI [0%, 0%]).", doc.Conclusion)
	assert.Equal(t, []string{"The baseline failed: too large"}, doc.Failures)
}

func TestNoRankingWithTwoBaselines(t *testing.T) {
	run := runtest.Ranking(runtest.Throughputs{"v00": runtest.Quiet, "a=1": runtest.Scaled(0.5, runtest.Quiet), "a=2": runtest.Quiet}, "a=1", "a=2")
	run.Variants[2].Baseline = true
	assert.NotEqual(t, rank.ResultKind, studytest.FirstResult(t, run).Kind)
}
