package answer_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/stats"
)

func TestRowsBeginWithTheBestAndTheWorst(t *testing.T) {
	use := answer.Judgment{Advice: answer.Use}
	r := answer.Result{Best: "best", Rows: []answer.Row{
		{Variant: "good", Judgment: use},
		{Variant: "bad", Judgment: answer.Judgment{Advice: answer.Avoid, Defeat: new(throughput(0.7, 0.8))}},
		{Variant: "best", Judgment: use},
		{Variant: "worst", Judgment: answer.Judgment{Advice: answer.Avoid, Defeat: new(throughput(0.2, 0.3))}},
	}}
	assert.Equal(t, []string{"best", "good"}, answer.VariantsOf(r.With(answer.Use)))
	assert.Equal(t, []string{"worst", "bad"}, answer.VariantsOf(r.With(answer.Avoid)))
}

func TestComparisonsOmitTwinsOfTheBaseline(t *testing.T) {
	r := answer.Result{
		Baseline: "a",
		Rows: []answer.Row{
			{Variant: "a"},
			{Variant: "b", Comparison: &answer.Comparison{Variant: "b"}},
			{Variant: "c", Comparison: &answer.Comparison{Variant: "c"}},
			{Variant: "d", Comparison: &answer.Comparison{Variant: "d"}},
		},
		Unexercised: []answer.Unexercised{{Variants: []string{"a", "b"}}, {Variants: []string{"c", "d"}}},
	}
	assert.Equal(t, []answer.Comparison{{Variant: "c"}, {Variant: "d"}}, r.Comparisons())
}

func TestUnmeasuredVariantHasNotFailed(t *testing.T) {
	failed := answer.Comparison{Problem: &answer.Problem{Kind: answer.ProblemFailed}}
	unmeasured := answer.Comparison{Problem: &answer.Problem{Kind: answer.ProblemUnmeasured}, Verdict: stats.Inconclusive}
	valid := throughput(1, 2)
	r := answer.Result{Rows: []answer.Row{{Comparison: &failed}, {Comparison: &unmeasured}, {Comparison: &valid}}}
	assert.Equal(t, []answer.Comparison{unmeasured, valid}, r.WithoutFailures())
	assert.Equal(t, []answer.Comparison{unmeasured}, r.Unmeasured())
}

func TestSubjects(t *testing.T) {
	resultOf := func(baseline, variant string, pair answer.Comparison) answer.Result {
		pair.Baseline = baseline
		pair.Variant = variant
		return answer.Result{Best: variant, Pair: &pair, Rows: []answer.Row{{Variant: baseline}, {Variant: variant}}}
	}
	a := answer.Answer{Results: []answer.Result{
		resultOf("a1", "a2", answer.Comparison{Problem: &answer.Problem{Kind: answer.ProblemFailed}}),
		resultOf("b1", "b2", throughput(1.2, 1.3)),
		resultOf("c1", "c2", throughput(2, 3)),
	}}
	without := func(ids ...string) []string {
		return a.Subjects(func(id string) bool { return !slices.Contains(ids, id) })
	}
	assert.Equal(t, []string{"c1", "c2"}, without(), "the largest difference")
	assert.Equal(t, []string{"b1", "b2"}, without("c1"), "both sides must be eligible")
	assert.Equal(t, []string{"a1", "a2"}, without("b2", "c1"), "a failure comes last")
	assert.Equal(t, []string{"c2"}, without("a2", "b2", "c1"), "without a pair, a best variant")

	a.Overall = &a.Results[1]
	assert.Equal(t, []string{"b1", "b2"}, without(), "the pair of the overall result")
}

func TestGateNeedsRepetitions(t *testing.T) {
	doubtful := []answer.GateRow{{Comparison: answer.Comparison{Warning: &warning.Warning{Kind: warning.Slowdown}}}}
	for name, tt := range map[string]struct {
		gate answer.Gate
		want bool
	}{
		"passed":                  {gate: answer.Gate{Status: answer.GatePassed}},
		"passed with few starts":  {gate: answer.Gate{Status: answer.GatePassed, TooFewStarts: true}, want: true},
		"regression":              {gate: answer.Gate{Status: answer.GateRegression, TooFewStarts: true}},
		"inconclusive":            {gate: answer.Gate{Status: answer.GateInconclusive}, want: true},
		"a row is not comparable": {gate: answer.Gate{Status: answer.GateInconclusive, Rows: doubtful}},
	} {
		assert.Equal(t, tt.want, tt.gate.NeedsRepetitions(), name)
	}
}
