package analysis_test

import (
	"math"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/testsupport/runtest"
)

// What happens in at least half of the valid trials holds for the variant. Anything rarer may be due to the machine.
func TestRateOfOpenLoop(t *testing.T) {
	type verdict struct{ overloaded, inconclusive bool }
	for _, tt := range []struct {
		name   string
		trials string // sustained, overloaded, inconclusive (?) or invalid (x)
		want   verdict
	}{
		{name: "one overloaded trial of four", trials: "osss"},
		{name: "two overloaded trials of four", trials: "ooss", want: verdict{overloaded: true}},
		{name: "an overload is conclusive", trials: "oooo", want: verdict{overloaded: true}},
		{name: "two sustained trials of four", trials: "??ss"},
		{name: "one sustained trial of four", trials: "o??s", want: verdict{inconclusive: true}},
		{name: "invalid trials do not dilute an overload", trials: "osxx", want: verdict{overloaded: true}},
		{name: "no valid trial", trials: "xxxx"},
	} {
		run := runtest.OneLoad(runtest.Quiet[:len(tt.trials)])
		for i, letter := range tt.trials {
			run.Trials[i].Overloaded = letter == 'o'
			run.Trials[i].Inconclusive = letter == '?'
			if letter == 'x' {
				invalidate(&run.Trials[i])
			}
		}
		v := analyze(run).Samples("v01")
		assert.Equal(t, tt.want, verdict{overloaded: v.Overloaded, inconclusive: v.Inconclusive}, tt.name)
	}
}

func TestOverloadLeavesOnlyTheThroughputToCompare(t *testing.T) {
	run := pair(0.5, inTrials(variantID, overload))
	assert.Nil(t, compare(run, results.MetricThroughput).Problem)
	assert.Equal(t, &answer.Problem{Kind: answer.ProblemOverloaded}, compare(run, results.MetricP99).Problem)
}

func TestNeverWorked(t *testing.T) {
	for _, tt := range []struct {
		name     string
		outcomes []results.Outcome
		want     bool
	}{
		{name: "failed", outcomes: []results.Outcome{results.OutcomeFailed}, want: true},
		{name: "invalid", outcomes: []results.Outcome{results.OutcomeInvalid}, want: true},
		{name: "worked once", outcomes: []results.Outcome{results.OutcomeFailed, results.OutcomeOK}},
		{name: "the load generator is to blame", outcomes: []results.Outcome{results.OutcomeLate}},
		{name: "not tried yet"},
	} {
		run := runtest.OneLoad(runtest.Quiet[:len(tt.outcomes)])
		for i, outcome := range tt.outcomes {
			run.Trials[i].Outcome = outcome
		}
		assert.Equal(t, tt.want, analyze(run).Samples("v01").NeverWorked(), tt.name)
	}
}

func TestTrialWithoutOperationsIsNoMeasurement(t *testing.T) {
	run := pair(1, inRepetition(variantID, 1, setOperations(0)))
	assert.Equal(t, len(runtest.Quiet)-1, analyze(run).Samples(variantID).Trials)
}

// Only extra trials have repetition 0, but a damaged run.json can give it to any trial.
func TestTrialOutsideTheRepetitionsHasNoValues(t *testing.T) {
	run := pair(1, inRepetition(variantID, 6, func(t *results.Trial) { t.Repetition = 0 }))
	assert.Equal(t, 5, runtest.Summarize(run).Variants[1].Metrics[results.MetricThroughput].N)
	assert.Len(t, analysis.ErrorRates(run, variantID, results.AllOperations, true), 5)
}

func TestWorkingVariants(t *testing.T) {
	for _, tt := range []struct {
		name      string
		edit      edit
		isWorking bool
	}{
		{name: "one invalid trial", edit: inRepetition(variantID, 1, invalidate), isWorking: true},
		{name: "the run gave up on it", edit: giveUpOn(variantID)},
		{name: "overloaded", edit: inTrials(variantID, overload)},
		{name: "the p99 falls on a failure", edit: inTrials(variantID, timeOut)},
		{name: "the p99 was not measured", edit: inTrials(variantID, func(t *results.Trial) { t.Response = nil })},
	} {
		a := analyze(pair(1, judgedBy(results.MetricP99), tt.edit))
		want := []string{baselineID}
		if tt.isWorking {
			want = append(want, variantID)
		}
		var got []string
		for _, v := range a.Working(a.Run.Design.GroupOf(baselineID)) {
			got = append(got, v.Variant.ID)
		}
		assert.Equal(t, want, got, tt.name)
	}
}

func TestNoWorkingVariant(t *testing.T) {
	a := analyze(runtest.FailVariant(pair(1), bothIDs, "too large"))
	assert.Empty(t, a.Working(a.Run.Design.GroupOf(baselineID)))
}

// A regression gate compares these rates, so a build must neither hide its failures nor be blamed for the lab's.
func TestErrorRateOfRepetition(t *testing.T) {
	const (
		ok      = results.OutcomeOK // with an error rate of 0.1
		invalid = results.OutcomeInvalid
		failed  = results.OutcomeFailed
	)
	unknown := math.NaN()
	for _, tt := range []struct {
		name            string
		attempts        []results.Outcome // "" if the attempt did not reach the variant
		ignoresUnusable bool
		want            float64
	}{
		{name: "valid", attempts: []results.Outcome{ok}, want: 0.1},
		{name: "failed", attempts: []results.Outcome{failed}, want: 1},
		{name: "failed by chance", attempts: []results.Outcome{failed}, ignoresUnusable: true, want: unknown},
		{name: "invalid", attempts: []results.Outcome{invalid}, want: 1},
		{name: "the load generator was late", attempts: []results.Outcome{results.OutcomeLate}, want: unknown},
		{name: "the window was too short", attempts: []results.Outcome{results.OutcomeEmpty}, want: unknown},
		{name: "a retry makes up for an invalid trial", attempts: []results.Outcome{invalid, ok}, want: 0.1},
		{name: "a retry does not hide a failure", attempts: []results.Outcome{failed, ok}, want: 1},
		{name: "only the retry was recorded", attempts: []results.Outcome{"", ok}, want: 0.1},
	} {
		run := runtest.OneLoad(nil)
		for i, outcome := range tt.attempts {
			trial := runtest.Trial("v01", 1, 90)
			trial.Errors = 10
			trial.Outcome = outcome
			trial.Attempt = i
			trial.Superseded = i < len(tt.attempts)-1
			if outcome != "" {
				run.Trials = append(run.Trials, trial)
			}
		}
		got := analysis.ErrorRates(run, "v01", results.AllOperations, !tt.ignoresUnusable)
		assert.InDeltaSlice(t, []float64{tt.want}, got, 1e-9, tt.name)
	}
}

// A percentile with too few samples is left out. If the run is about it, the run warns.
func TestFewSamples(t *testing.T) {
	few := inTrials(variantID, setOperations(100))
	assert.NotContains(t, runtest.Summarize(pair(1, few)).Variants[1].Metrics, results.MetricP99)
	byP99 := judgedBy(results.MetricP99)
	assert.NotContains(t, runtest.Summarize(pair(1, few, byP99)).Variants[1].Metrics, results.MetricP99)

	addControl := func(run *results.Run) { runtest.WithControl(run, baselineID, runtest.Scaled(0.1, runtest.Quiet)) }
	for _, tt := range []struct {
		name  string
		edits []edit
		want  []string // the IDs of the variants that the warnings are about
	}{
		{name: "enough samples"},
		{name: "too few samples", edits: []edit{few}, want: []string{variantID}},
		{name: "only the worst", edits: []edit{few, inTrials(baselineID, setOperations(50))}, want: []string{baselineID}},
		{name: "more samples would not cure a failure", edits: []edit{few, giveUpOn(variantID)}},
		{name: "more samples would not cure an overload", edits: []edit{few, inTrials(variantID, overload)}},
		{name: "no result is about the A/A control", edits: []edit{addControl}},
	} {
		assert.Equal(t, tt.want, warnedAbout(edited(pair(1, byP99), tt.edits...), warning.FewSamples), tt.name)
	}
}

func TestInconclusiveRateIsAWarning(t *testing.T) {
	inconclusive := inTrials(variantID, func(t *results.Trial) { t.Inconclusive = true })
	for _, tt := range []struct {
		name  string
		edits []edit
		want  []string
	}{
		{name: "in a steady state", want: []string{variantID}},
		{name: "a failure says more", edits: []edit{giveUpOn(variantID)}},
		{name: "an event excuses it", edits: []edit{configure(bothIDs, "events=kill leader at 1s")}},
	} {
		run := edited(pair(1, configure(bothIDs, "rate=1000"), inconclusive), tt.edits...)
		assert.Equal(t, tt.want, warnedAbout(run, warning.RateInconclusive), tt.name)
	}
}

// warnedAbout returns the IDs of the variants that a run's warnings of one kind are about.
func warnedAbout(run *results.Run, kind warning.Kind) []string {
	var ids []string
	for _, w := range runtest.Summarize(run).Warnings {
		if w.Kind == kind {
			ids = append(ids, w.Variants...)
		}
	}
	return ids
}
