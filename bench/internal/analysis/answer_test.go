package analysis

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// made simulates a run: each variant has a level of its own, with 1 % noise between
// blocks.
func made(t *testing.T, e *experiment.Experiment, seed uint64) *results.Run {
	t.Helper()
	m, err := experiment.Expand(e)
	require.NoError(t, err)
	run := &results.Run{Experiment: results.ExperimentInfo{
		Name: e.Name, Question: e.Question, Axes: m.Axes, GroupBy: e.GroupBy, Metric: e.Metric, Margin: experiment.Margin, Repetitions: e.Measure.Repetitions,
	}}
	random := rand.New(rand.NewPCG(seed, 1))
	for _, p := range m.Variants {
		v := p.Variant
		v.Config = maps.Clone(v.Config)
		run.Variants = append(run.Variants, v)
		level := 1000 + 1000*random.Float64()
		for repetition := 1; repetition <= e.Measure.Repetitions; repetition++ {
			x := level * math.Exp(0.01*random.NormFloat64())
			ns := int64(1e12 / x)
			trial := results.Trial{
				Variant: v.ID, Repetition: repetition, Kind: results.TrialMeasured, Outcome: results.OutcomeOK, Operations: uint64(x), OpsPerS: x,
				BytesPerS: x * float64(p.Settings.ValueSize), DowntimeNs: ns,
				Response: map[string]results.Latency{"all": {MeanNs: float64(ns), P50Ns: ns, P90Ns: 2 * ns, P99Ns: 3 * ns, P999Ns: 4 * ns, MaxNs: 5 * ns}},
			}
			run.Trials = append(run.Trials, trial)
		}
	}
	return run
}

// TestExperimentsAnswer checks that each embedded experiment has a question, that each of its
// answers has a confidence, and that an A/A arm backs each comparison.
func TestExperimentsAnswer(t *testing.T) {
	for i, name := range experiment.Names() {
		e, err := experiment.Load(name)
		require.NoError(t, err)
		if !strings.HasSuffix(e.Question, "?") {
			t.Errorf("%s asks %q", name, e.Question)
		}
		run := made(t, e, uint64(i))
		s := Summarize(run)
		assert.NotEqual(t, 0, len(s.Results), "%s has no answer", name)
		for _, a := range s.Results {
			if a.Measured > 1 && a.Confidence == 0 || strings.Contains(a.Sentence, "than with .") || strings.Contains(a.Sentence, " :") {
				t.Errorf("%s answers %v: %s, with confidence %v", name, a.Conditions, a.Sentence, a.Confidence)
			}
		}
		for _, v := range run.MeasuredVariants() {
			aa := func(aa results.Variant) bool { return aa.Role == results.RoleAA }
			assert.False(t, v.BaselineID != "" && !slices.ContainsFunc(run.Variants, aa), "%s judges %s without an A/A arm", name, v.Name)
		}
	}
}

// Where noise hides a large gain, neither has throughput stopped growing nor is the baseline advised.
func TestNoiseHidesAGain(t *testing.T) {
	for _, axis := range []string{"clients", "codec"} {
		run := arms("a", map[string][]float64{axis + "=1": {100, 100, 100, 100}, axis + "=2": {100, 150, 300, 600}})
		run.Variants[0].Baseline = true
		got := Summarize(run).Results[0].Sentence
		assert.Regexp(t, `^Not decided: something could still be up to \d+ % better than \w+ 1\. Measured: an inconclusive`, got)
	}
}

func TestAnswersToTheQuestion(t *testing.T) {
	for _, tt := range []struct {
		name    string
		change  func(*experiment.Experiment) error
		answers int
		want    string
	}{
		// The made figures grow with the size.
		{"value-size", nil, 1, "Throughput still grows at value-size 16MiB, the most measured."},
		{"snapshot", nil, 1, "with events join at 500ms, snapshot-rate unlimited, "},
		// Nobody leaves TLS out because it is slower.
		{"tls", nil, 3, " with tls off; "},
		// There is nothing to choose.
		{"storage", func(e *experiment.Experiment) error { return e.Set("storage", "memory") }, 3, " ops/s."},
	} {
		e, err := experiment.Load(tt.name)
		require.NoError(t, err)
		if tt.change != nil {
			require.NoError(t, tt.change(e))
		}
		answers := Summarize(made(t, e, 3)).Results
		assert.Equal(t, tt.answers, len(answers), "%s: %d answers", tt.name, len(answers))
		for _, a := range answers {
			assert.Contains(t, a.Sentence, tt.want, "%s answers %q, without %q", tt.name, a.Sentence, tt.want)
		}
	}
}

// Two builds have one answer, whatever else the experiment compares.
func TestBuildsHaveOneAnswer(t *testing.T) {
	for _, name := range []string{"quick", "small-values", "chunk-size", "concurrency"} {
		e, err := experiment.Load(name)
		require.NoError(t, err)
		require.NoError(t, e.SetVary("batching", []string{"greedy", "none"}))
		require.NoError(t, e.SetVary("server-bin", []string{"old", "new"}))
		run := made(t, e, 1)
		rates := map[string]float64{}
		for _, v := range run.Variants {
			rates[v.ID] = 1000 * map[string]float64{"batched": 4, "unary-raw": 2, "unary": 1}[v.Config["calls"]] * map[string]float64{"old": 1, "new": 0.8}[v.Config["server-bin"]]
		}
		for i := range run.Trials {
			run.Trials[i].OpsPerS = rates[run.Trials[i].Variant]
		}
		for _, a := range Summarize(run).Results {
			assert.Equal(t, "Keep server-bin old: 20 % less throughput with server-bin new (20 to 20 %).", a.Sentence, "%s: %v", name, a.Conditions)
		}
	}
}

// The possible gain is the better end of the interval: the upper for throughput, the lower for latency.
func TestPossibleGainIsOnTheBetterSide(t *testing.T) {
	effects := []Comparison{
		{Ratio: stats.Estimate{Lo: 5, Hi: 9, Confidence: confidence}},
		{Ratio: stats.Estimate{Lo: 0.9, Hi: 1.25, Confidence: confidence}},
		{Ratio: stats.Estimate{Center: 3}},
	}
	for metric, want := range map[string]float64{"ops/s": 0.25, "p99-latency-ns": 0.1} {
		assert.InDelta(t, want, (&Result{Metric: metric, Comparisons: effects}).MaxPossibleGain(), 1e-9, metric)
	}
}

// Under many loads a change has one answer, which is surer than that of each load: where one block is high under a
// load, it is low under another.
func TestUnderAllLoads(t *testing.T) {
	before, after := map[string][]float64{}, map[string][]float64{}
	for i, name := range []string{"clients=1", "clients=2", "clients=3", "clients=4", "clients=5", "clients=6"} {
		before[name], after[name] = quiet, []float64{1200, 1100, 1200, 1100, 1200, 1100}
		if i%2 > 0 {
			after[name] = []float64{1100, 1200, 1100, 1200, 1100, 1200}
		}
	}
	const want = "Use server-bin new instead of server-bin old: 15 % more throughput with server-bin new (15 to 15 %), on average over 6 loads."
	assert.Equal(t, want, Summarize(builds(arms("a", before), arms("b", after))).Headline)

	after["clients=1"] = scaled(0.8, quiet)
	assert.Regexp(t, `^Compared with server-bin old: 8 % more .* But 20 % less \(20 to 20 %\) under clients 1\.$`,
		Summarize(builds(arms("a", before), arms("b", after))).Headline, "the average must not hide a load that loses")
}

// Without a baseline the first variant under each load counts as one.
func TestUnderLoadsWithoutABaseline(t *testing.T) {
	figures := map[string][]float64{"clients=1": quiet}
	for _, clients := range []string{"2", "4", "8", "16", "32"} {
		figures["clients="+clients+"/codec=a"], figures["clients="+clients+"/codec=b"] = quiet, scaled(0.5, quiet)
	}
	run := arms("a", figures)
	run.Experiment.Axes, run.Experiment.Repetitions = []string{"clients", "codec"}, 6
	assert.Equal(t, "Keep codec a: 50 % less throughput with codec b (50 to 50 %), on average over 5 loads.", Summarize(run).Headline)
}

// An interrupted run lacks most loads, and with them the highest rate.
func TestHowMuchAtLeast(t *testing.T) {
	e, err := experiment.Load("quick")
	require.NoError(t, err)
	run := made(t, e, 1)
	assert.NotContains(t, Summarize(run).Headline, "At least")
	alone := run.MeasuredVariants()[0].ID
	run.Trials = slices.DeleteFunc(run.Trials, func(trial results.Trial) bool { return trial.Variant != alone })
	assert.Regexp(t, `^At least [\d,]+ puts a second`, Summarize(run).Headline)
	run.Complete = true
	assert.NotContains(t, Summarize(run).Headline, "At least")
}
