package judge_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/judge"
	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
)

// underLoads returns a run with a load for each list of throughputs. They are those of conns=1, conns=2 and so
// on, as multiples of [runtest.Quiet].
func underLoads(loads ...[]float64) *results.Run {
	byName := runtest.Throughputs{}
	for i, factors := range loads {
		for j, factor := range factors {
			byName[fmt.Sprintf("clients=%d/conns=%d", i+1, j+1)] = times(factor)
		}
	}
	run := runtest.Of(byName)
	for i := range run.Variants {
		run.Variants[i].Baseline = run.Variants[i].Params["conns"] == "1"
	}
	return runtest.Planned(run)
}

// describeCombined returns the kind of a combined result, followed by the advice on each choice or its reason.
func describeCombined(combined *answer.Result) string {
	parts := []string{string(combined.Kind) + ":"}
	for _, row := range combined.Rows {
		parts = append(parts, cmp.Or(string(row.Reason), string(row.Advice)))
	}
	return strings.Join(parts, " ")
}

func TestCombine(t *testing.T) {
	for name, tt := range map[string]struct {
		loads      [][]float64
		want, pair string
	}{
		"a winner under every load": {
			loads: [][]float64{{1, 2}, {1, 3}},
			want:  "use: avoid use", pair: "clients=2/conns=2 against clients=2/conns=1",
		},
		"one loss among small gains": {
			loads: [][]float64{{1, 1.08}, {1, 1.08}, {1, 0.8}, {1, 1.08}},
			want:  "keep: use avoid", pair: "clients=3/conns=2 against clients=3/conns=1",
		},
		"a gain under one load, and no loss": {
			loads: [][]float64{{1, 1}, {1, 2}},
			want:  "use: avoid use", pair: "clients=2/conns=2 against clients=2/conns=1",
		},
		"each wins under one load": {
			loads: [][]float64{{1, 2}, {1, 0.5}},
			want:  "trade-off: trade-off trade-off", pair: "clients=1/conns=2 against clients=1/conns=1",
		},
		"a third that never loses": {
			loads: [][]float64{{1, 2, 2}, {1, 0.5, 1}},
			want:  "use: avoid avoid use", pair: "clients=1/conns=3 against clients=1/conns=1",
		},
		"a loser under every load, although the winners differ": {
			loads: [][]float64{{1, 3, 0.5}, {1, 0.5, 2}},
			want:  "trade-off: avoid trade-off trade-off", pair: "clients=1/conns=2 against clients=1/conns=1",
		},
		"a variant that one load lacks": {
			loads: [][]float64{{1, 0.5, 1}, {1, 0.4}},
			want:  "keep: use avoid not-every-load", pair: "clients=2/conns=2 against clients=2/conns=1",
		},
	} {
		run := underLoads(tt.loads...)
		combined := judge.Combine(run, runtest.Decide(run).Results)
		require.NotNil(t, combined, name)
		assert.Equal(t, tt.want, describeCombined(combined), name)
		assert.Equal(t, tt.pair, describePair(run, combined), name)
		assert.Equal(t, len(tt.loads), combined.Loads, name)
	}
}

// The baseline and conns=2 each win under one load. They are to be avoided only if conns=3, which wins under the
// first load, is known to do as well under the second, where conns=2 loses.
func TestWhatEndsATradeOffBetweenLoads(t *testing.T) {
	const third = "v06" // conns=3 under the second load
	withThird := func() *results.Run { return underLoads([]float64{1, 2, 2}, []float64{1, 0.5, 1}) }
	withTrials := func(repetitions int, run *results.Run) *results.Run {
		run.Trials = slices.DeleteFunc(run.Trials, func(t results.Trial) bool {
			return t.Variant == third && t.Repetition > repetitions
		})
		return run
	}
	for name, tt := range map[string]struct {
		run  *results.Run
		want string
	}{
		"a third that does as well": {run: withThird(), want: "use: avoid avoid use"},
		"not one that the load lacks": {
			run:  underLoads([]float64{1, 2, 2}, []float64{1, 0.5}),
			want: "trade-off: trade-off trade-off not-every-load",
		},
		"not one that fails":     {run: withFailure(third, withThird()), want: "trade-off: trade-off trade-off failed"},
		"not one without trials": {run: withTrials(0, withThird()), want: "trade-off: trade-off trade-off unmeasured"},
		// The baseline loses only under the first load, where conns=3 can be compared.
		"not one with few trials": {run: withTrials(2, withThird()), want: "avoid: avoid trade-off too-few-repetitions"},
		"not one with a warning":  {run: withDoubt(third, withThird()), want: "avoid: avoid trade-off not-comparable"},
	} {
		assert.Equal(t, tt.want, describeCombined(runtest.Decide(tt.run).Combined), name)
	}
}

// conns=2 loses under the second load, but under the first it buys throughput with a longer tail.
func TestATradeOffUnderOneLoadRemainsAChoice(t *testing.T) {
	run := runtest.WithTails(underLoads([]float64{1, 2}, []float64{1, 0.5}), times(1), times(5), times(1), times(1))
	runtest.Plan(run, design.Question{})
	assert.Equal(t, "trade-off: trade-off trade-off", describeCombined(runtest.Decide(run).Combined))
}

func TestTradeOffBetweenLoadsHasBothSidesOrNone(t *testing.T) {
	for name, loads := range map[string][][]float64{
		"conns=2 never loses to the baseline": {{1, 2, 4}, {1, 4, 2}},
		"conns=2 never beats the baseline":    {{1, 0.5, 2}, {1, 1, 0.5}},
	} {
		row := runtest.Decide(underLoads(loads...)).Combined.Row("v02")
		require.Equal(t, answer.ReasonTradeOff, row.Reason, name)
		assert.Nil(t, row.Gain, name)
		assert.Nil(t, row.Loss, name)
	}
}

func TestLoadsWithoutAdviceAreIgnored(t *testing.T) {
	unexercised := withCounter("conns", underLoads([]float64{1, 2}, []float64{1, 1}), "v01")
	for name, run := range map[string]*results.Run{
		"a load with one variant":                   underLoads([]float64{1, 2}, []float64{1}),
		"a load that does not exercise the setting": unexercised,
	} {
		assert.Equal(t, "use: avoid use", describeCombined(runtest.Decide(run).Combined), name)
	}
}

// Under the first load, conns=2 may be better than the baseline. The second load rules it out.
func TestALoserCastsNoDoubtOnTheBaseline(t *testing.T) {
	for want, third := range map[answer.Kind][]float64{
		answer.KeepBaseline: runtest.Quiet,
		answer.AvoidLosers:  runtest.MayGain, // nothing rules this one out
	} {
		run := underLoads([]float64{1, 1, 1}, []float64{1, 0.5})
		for id, throughputs := range map[string][]float64{"v02": runtest.MayGain, "v03": third} {
			runtest.EditTrials(run, id, func(t *results.Trial) { t.OpsPerS = throughputs[t.Repetition-1] })
		}
		decided := runtest.Decide(run)
		assert.Equal(t, answer.ReasonImprecise, decided.Results[0].Row("v01").Reason)
		assert.Equal(t, want, decided.Combined.Kind)
	}
}

// The throughput gains 4% under each of six loads, and the latency is five times as high.
func TestCombineWeighsTheTail(t *testing.T) {
	run := underLoads(slices.Repeat([][]float64{{1, 1.04}}, 6)...)
	runtest.WithTails(run, slices.Repeat([][]float64{times(1), times(5)}, 6)...)
	runtest.Plan(run, design.Question{})
	combined := judge.Combine(run, runtest.Decide(run).Results)
	assert.True(t, combined.Avoids("v02"))
	assert.Equal(t, results.MetricP99, combined.Pair.Metric)
}

func TestLoadsWithDifferentBaselinesAreNotCombined(t *testing.T) {
	run := runtest.FailVariant(underLoads([]float64{1, 2, 3}, []float64{1, 2, 3}), "v01", "broken")
	assert.Nil(t, judge.Combine(run, runtest.Decide(run).Results))
}

func TestALoadThatNoVariantHandlesIsNotLeftOut(t *testing.T) {
	run := underLoads([]float64{1, 2}, []float64{1, 2}, []float64{1, 2})
	runtest.FailVariant(runtest.FailVariant(run, "v05", "broken"), "v06", "broken")
	assert.Nil(t, judge.Combine(run, runtest.Decide(run).Results))
}

// A variant that the load cannot tell from a loser is no way out of a trade-off.
func TestTwinsShareTheLossesOfTheirOriginals(t *testing.T) {
	run := underLoads([]float64{1, 2, 2}, []float64{1, 0.5, 0.5})
	loads := runtest.Decide(run).Results
	for i := range loads {
		loads[i].Unexercised = []answer.Unexercised{{Variants: loads[i].Variants()[1:]}}
		loads[i].Rows[2].Judgment = answer.Judgment{Advice: answer.Undecided, Reason: answer.ReasonUnexercised}
	}
	combined := judge.Combine(run, loads)
	assert.Equal(t, answer.TradeOff, combined.Kind)
	assert.Empty(t, combined.With(answer.Avoid))
}
