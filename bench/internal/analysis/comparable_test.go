package analysis_test

import (
	"cmp"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
)

// drifts sets how many times as fast each side of a [pair] is in the second half of its windows.
func drifts(baseline, variant float64) edit {
	return func(run *results.Run) {
		edited(run, inTrials(baselineID, changeSpeed(baseline)), inTrials(variantID, changeSpeed(variant)))
	}
}

// addFailedTwin adds a variant that ran into a limit, and differs from the baseline of a [pair] only in its batches.
func addFailedTwin(kind results.LimitKind) edit {
	return func(run *results.Run) {
		trial := runtest.Trial("v03", 1, 0)
		trial.Outcome = results.OutcomeFailed
		trial.Limit = &results.Limit{Kind: kind}
		run.Trials = append(run.Trials, trial)
		run.Variants = append(run.Variants, runtest.Variant("v03", "x=a/batch-size=8MiB"))
		run.Experiment.Axes = append(run.Experiment.Axes, "batch-size")
	}
}

func TestWhatKeepsVariantsFromBeingCompared(t *testing.T) {
	addEvent := func(t *results.Trial) { t.Events = []results.Event{{}} }
	for _, tt := range []struct {
		name  string
		edits []edit
		want  warning.Kind
	}{
		{name: "the variant speeds up", edits: []edit{drifts(1, 1.5)}, want: warning.Speedup},
		{name: "the variant slows down", edits: []edit{drifts(1, 0.5)}, want: warning.Slowdown},
		{name: "a slight speedup", edits: []edit{drifts(1, 1.05)}},
		{name: "a slight slowdown", edits: []edit{drifts(1, 0.95)}},
		{name: "the machine speeds up for both", edits: []edit{drifts(1.5, 1.5)}},
		{name: "the machine slows down for both", edits: []edit{drifts(0.5, 0.5)}},
		{name: "the machine may have slowed down for both", edits: []edit{inTrials(variantID, changeSpeed(0.5))}},
		{
			name:  "short windows",
			edits: []edit{inTrials(variantID, warn(warning.ShortWindow))},
			want:  warning.ShortWindow,
		},
		{name: "one short window", edits: []edit{inRepetition(variantID, 1, warn(warning.ShortWindow))}},
		{name: "no throughput", edits: []edit{inTrials(variantID, loseThroughput)}, want: warning.NoThroughput},
		{
			name:  "the effect of an event needs no throughput",
			edits: []edit{inTrials(variantID, loseThroughput), inTrials(bothIDs, addEvent)},
		},
		{name: "a warning about something else", edits: []edit{inTrials(variantID, warn(warning.Election))}},
		{name: "a lower bound", edits: []edit{inTrials(variantID, censor(results.MetricP99))}, want: warning.Censored},
		{name: "a failed percentile is a failure, not a bound", edits: []edit{inTrials(variantID, timeOut)}},
		{name: "larger batches stall", edits: []edit{addFailedTwin(results.LimitStalls)}, want: warning.LatentStall},
		{name: "larger batches fail otherwise", edits: []edit{addFailedTwin(results.LimitFollowerFallsBehind)}},
	} {
		a := analyze(pair(1, tt.edits...))
		got := analysis.CheckComparable(results.MetricP99, a.Samples(variantID), a.Samples(baselineID))
		assert.Equal(t, tt.want, kindOf(got), tt.name)
	}
}

// tenClients gives the trials of a [pair] windows of one second, whose edges can change a count by ten operations.
func tenClients(run *results.Run) {
	edited(run, configure(bothIDs, "clients=10"), inTrials(bothIDs, func(t *results.Trial) { t.WindowS = 1 }))
}

// In the first repetition, the variant completes 500 operations and its baseline 1,000.
func TestBestCase(t *testing.T) {
	const noBound = 0.0
	short := inTrials(variantID, warn(warning.ShortWindow))
	noThroughput := inTrials(variantID, loseThroughput)
	for _, tt := range []struct {
		name   string
		metric string // if not the throughput
		edit   edit
		want   float64
	}{
		{name: "a short window may have missed an operation per client", edit: short, want: 0.51},
		{name: "a short window moves the latency alike", metric: results.MetricP99, edit: short, want: 1 / 0.51},
		{name: "a count bounds the throughput", edit: noThroughput, want: 0.51},
		{name: "a count bounds the latency", metric: results.MetricP99, edit: noThroughput, want: 1 / 0.51},
		{name: "a count does not bound one type", metric: "put-p99-latency-ns", edit: noThroughput, want: noBound},
		{name: "a count does not bound memory", metric: results.MetricPeakMemory, edit: noThroughput, want: noBound},
		{
			name:   "a trial with a throughput keeps its measured latency",
			metric: results.MetricP99,
			edit:   inTrials(variantID, func(t *results.Trial) { t.Response = runtest.Overall(results.Latency{P99Ns: 10e6}) }),
			want:   5,
		},
		{name: "slowing down is no excuse", edit: drifts(1, 0.5), want: 0.5},
		{name: "the variant is still warming up", edit: drifts(1, 1.5), want: noBound},
		{name: "the baseline slows down", edit: drifts(0.5, 1), want: noBound},
		{name: "the baseline is a bound", edit: inTrials(baselineID, censor(results.MetricThroughput)), want: noBound},
		{name: "the baseline can stall", edit: addFailedTwin(results.LimitStalls), want: noBound},
		{name: "the baseline drops a follower", edit: inTrials(baselineID, warn(warning.FollowerBehind)), want: noBound},
	} {
		a := analyze(pair(0.5, tenClients, tt.edit))
		metric := cmp.Or(tt.metric, results.MetricThroughput)
		ratios := analysis.BestCaseRatios(metric, a.Samples(variantID), a.Samples(baselineID))
		if tt.want == noBound {
			assert.Empty(t, slices.DeleteFunc(ratios, math.IsNaN), tt.name)
		} else if assert.NotEmpty(t, ratios, tt.name) {
			assert.InDelta(t, tt.want, ratios[0], 1e-9, tt.name)
		}
	}
}

// A variant has half the throughput of its baseline, which its short windows cannot explain.
func TestClearLossSurvivesAWarning(t *testing.T) {
	for _, tt := range []struct {
		name  string
		edits []edit
		want  stats.Verdict // of the best case, if there is one
	}{
		{name: "in a steady state", want: stats.Worse},
		{name: "one type of a mixed load may gain", edits: []edit{configure(bothIDs, "op=mixed")}},
		{name: "the variant is not steady", edits: []edit{drifts(1, 0.5)}},
		{name: "the baseline is not steady", edits: []edit{drifts(1.5, 1)}},
	} {
		run := pair(0.5, tenClients, inTrials(variantID, warn(warning.ShortWindow)))
		var got stats.Verdict
		if c := compare(edited(run, tt.edits...), results.MetricThroughput); c.BestCase != nil {
			got = c.BestCase.Verdict
		}
		assert.Equal(t, tt.want, got, tt.name)
	}
}
