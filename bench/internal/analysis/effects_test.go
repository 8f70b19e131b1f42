package analysis

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
)

// changed makes a run of a baseline and variants that change one setting each.
func changed(ops map[string][]float64, names ...string) *results.Run {
	variants := []results.Variant{variant("v00", "", results.RoleMeasured, "", "")}
	variants[0].Baseline = true
	for _, name := range names {
		variants = append(variants, variant(name, name, results.RoleMeasured, "v00", ""))
	}
	run := synthetic(nil, variants, ops)
	run.Experiment.OneAtATime = true
	return run
}

// TestEffects: variants that fail come first, then proven differences by size, whether they are gains
// or losses, then the others by what they could still be.
func TestEffects(t *testing.T) {
	base := []float64{1000, 1002, 998, 1001, 999, 1000}
	ops := map[string][]float64{
		"v00": base, "lanes=shared": {1010, 990, 1005, 995, 1000, 1001}, "codec=proto": {1100, 900, 1050, 950, 1000, 1010},
		"batching=none": scaled(0.7, base), "gomaxprocs=1": scaled(1.1, base), "peer-transport=unary": scaled(0.2, base), "chunking=none": {0, 0, 0, 0, 0, 0},
	}
	run := changed(ops, "codec=proto", "lanes=shared", "gomaxprocs=1", "batching=none", "peer-transport=unary", "chunking=none")
	for i := range run.Trials {
		if tr := &run.Trials[i]; tr.Variant == "chunking=none" {
			tr.Outcome, tr.Problem = results.OutcomeFailed, "too large"
		}
	}
	a := Summarize(run).Results[0]
	var got []string
	for _, e := range a.Comparisons {
		got = append(got, fmt.Sprintf("%s %s %s%s", e.Name, Ratio(e.Ratio), e.Verdict, e.Problem))
	}
	want := "chunking none 100 % less too large; peer-transport unary 80 % less worse; batching none 30 % less worse; gomaxprocs 1 10 % more better; " +
		"lanes shared 0 % more tie; codec proto 0 % less inconclusive"
	assert.Equal(t, want, strings.Join(got, "; "))
	require.Equal(t, "Avoid chunking none, peer-transport unary and batching none. Where nodes share cores, gomaxprocs 1 brought 10 % more (10 to 10 %).", a.Sentence, "with a gain")
	require.Equal(t, 0.95, a.Confidence, "with a gain")
	delete(ops, "gomaxprocs=1")
	small := changed(map[string][]float64{"v00": base, "packing=entry": scaled(0.97, base)}, "packing=entry")
	small.Experiment.Margin = 0.05
	if got := Summarize(small).Results[0]; !got.Comparisons[0].Ratio.Significant() || got.Sentence != "Keep the defaults: no setting was found to matter." {
		t.Errorf("with a small difference: %s", got.Sentence)
	}
	if got := Summarize(changed(ops, "batching=none", "lanes=shared", "peer-transport=unary")).Results[0].Sentence; got != "Keep the defaults. Avoid peer-transport unary and batching none." {
		t.Errorf("without: %s", got)
	}
	ops["lanes=shared"] = []float64{2000, 500, 1500, 700, 900, 1000}
	if got := Summarize(changed(ops, "lanes=shared")).Results[0]; got.Conclusive() {
		t.Errorf("noise is taken for an answer: %s", got.Sentence)
	}
}

// TestTogether: settings that are better alone are advised together only if they were measured so, and are
// better: two that bring 25 % each can cost 33 % together.
func TestTogether(t *testing.T) {
	base := []float64{1000, 1002, 998, 1001, 999, 1000}
	ops := map[string][]float64{
		"v00": base, "g=1": scaled(1.25, base), "h=1": scaled(1.2, base), "h=2": scaled(1.3, base), "i=1": scaled(0.5, base), "j=1": base,
	}
	alone := changed(ops, "g=1", "i=1", "j=1")
	assert.Empty(t, UnconfirmedCombinations(alone), "one setting was measured beside the defaults")
	for _, tt := range []struct {
		together   float64 // throughput over the baseline's; 0 if it was not measured
		best, want string
	}{
		{0, "h=2", "Avoid i 1. Try h 2: 30 % more (30 to 30 %). 2 more were better alone, but not measured together with it."},
		{1.6, "v99", "Avoid i 1. Try g 1, h 2, all together: 60 % more (60 to 60 %)."},
		{1.31, "h=2", "Avoid i 1. Try h 2: 30 % more (30 to 30 %). Together, g 1, h 2 brought no clear gain over that: 31 % more (31 to 31 %)."},
		{0.67, "h=2", "Avoid i 1. Try h 2: 30 % more (30 to 30 %). Don't combine g 1, h 2: together they brought 33 % less (33 to 33 %)."},
		{1.1, "h=2", "Avoid i 1. Try h 2: 30 % more (30 to 30 %). Don't combine g 1, h 2: together they brought 10 % more (10 to 10 %)."},
	} {
		run := changed(ops, "g=1", "h=1", "h=2", "i=1", "j=1")
		run.Experiment.Margin = 0.05
		sets := []Combination{{"v00", map[string]string{"g": "1", "h": "2"}}}
		if tt.together > 0 { // in blocks of its own, beside the baseline
			run.Variants, sets = append(run.Variants, variant("v99", "g=1/h=2", results.RoleCombined, "v00", "")), nil
			for i, x := range base {
				for id, ops := range map[string]float64{"v00": 2 * x, "v99": 2 * x * tt.together} {
					run.Trials = append(run.Trials, results.Trial{
						Variant: id, Repetition: len(base) + i + 1, Kind: results.TrialMeasured, Outcome: results.OutcomeOK, Operations: 1000, OpsPerS: ops,
					})
				}
			}
		}
		assert.Equal(t, sets, UnconfirmedCombinations(run))
		a := Summarize(run).Results[0]
		assert.Equal(t, tt.want, a.Sentence)
		assert.Equal(t, tt.best, a.Best)
	}
}

// An answer rests on as many blocks as the variant with the fewest.
func TestBlocksOfAnAnswer(t *testing.T) {
	a := Summarize(changed(map[string][]float64{"v00": quiet, "a=1": scaled(1.2, quiet[:3]), "a=2": quiet}, "a=1", "a=2")).Results[0]
	assert.Equal(t, 3, a.Repetitions)
	assert.Equal(t, Inconclusive, a.Kind)
}

// TestNoEffects: without a baseline that works, or with two builds, there is no ranking to advise from.
func TestNoEffects(t *testing.T) {
	base := []float64{1000, 1002, 998, 1001, 999, 1000}
	run := changed(map[string][]float64{"v00": base, "a=1": base, "a=2": base}, "a=1", "a=2")
	for i := range run.Trials {
		if tr := &run.Trials[i]; tr.Variant == "v00" {
			tr.Outcome, tr.Problem = results.OutcomeFailed, "too large"
		}
	}
	a := Summarize(run).Results[0]
	require.Equal(t, "Use a 1: too large with the baseline and no difference was found with a 2 (0 to 0 %).", a.Sentence)
	builds := changed(map[string][]float64{"v00": base, "a=1": scaled(0.5, base), "a=2": base}, "a=1", "a=2")
	builds.Variants[2].Baseline = true
	if a := Summarize(builds).Results[0]; a.Kind == Ranking {
		t.Errorf("two builds: %+v", a.Comparisons)
	}
}
