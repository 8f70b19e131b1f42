package study_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/compare"
	"raftlab/bench/internal/testsupport/labtest"
	"raftlab/bench/internal/testsupport/runtest"
)

const twoVariants = "vary: {clients: [1, 2]}\n"

func newRunner(t *testing.T, source string) *study.Runner {
	t.Helper()
	return labtest.NewRunner(t, compare.Study{}, source)
}

// Variants that are compared share a batch: a baseline, its A/A control and its alternatives.
func TestComparedVariantsShareABatch(t *testing.T) {
	s := newRunner(t, "fixed: {topology: multi-process}\nvary: {clients: [1, 8], calls: [unary, batched]}\n"+
		"baseline: {calls: unary}\nmeasure: {repetitions: 2, profile-duration: 0s}\n")
	var l labtest.Lab
	l.Run(t, s)

	var got []string
	for _, b := range l.Batches {
		var members []string
		for _, j := range b.Jobs {
			members = append(members, fmt.Sprintf("%s%s", j.Variant.Params["clients"], j.Variant.Role[:1]))
		}
		slices.Sort(members)
		got = append(got, fmt.Sprintf("%d: %s", b.Jobs[0].Repetition, strings.Join(members, " ")))
	}
	assert.ElementsMatch(t, []string{"1: 1a 1m 1m", "1: 8a 8m 8m", "2: 1a 1m 1m", "2: 8a 8m 8m"}, got)
	assert.True(t, s.Run.Complete)
	assert.Len(t, s.Run.Trials, s.Run.TrialsPlanned)
	assert.Equal(t, "confidence intervals need at least 4 repetitions, but this run has 2", s.Run.Warnings.String())
}

// Batches are as large as the memory allows, and a load that is too large for even one cluster is
// rejected.
func TestScheduleFitsMemory(t *testing.T) {
	for _, tt := range []struct {
		experiment, size string
		gib              float64
		batches          int // per repetition, or 0 for an error
	}{
		{experiment: "chunk-size-short", size: "4MiB", gib: 16, batches: 1},
		{experiment: "chunk-size-short", size: "4MiB", gib: 2, batches: 2},
		{experiment: "chunk-size-short", size: "4MiB", gib: 1, batches: 5},
		{experiment: "quick", size: "256", gib: 1, batches: 7},
		{experiment: "quick", size: "63MiB", gib: 1},
	} {
		e, m := expandWith(t, tt.experiment, "value-size="+tt.size)
		run := study.NewRun(e, m)
		run.Environment.MemoryBytes = uint64(tt.gib * (1 << 30))
		s := study.NewRunner(compare.Study{}, run, e, m)
		if tt.batches == 0 {
			assert.ErrorContains(t, s.Planner.CheckMemory(), "need about", "%+v", tt)
			continue
		}
		assert.NoError(t, s.Planner.CheckMemory(), "%+v", tt)
		plan := s.Plan()
		assert.Equal(t, tt.batches, len(plan.Batches)/plan.Options.Repetitions, "%+v", tt)
	}
}

// expandWith expands a built-in experiment with settings of the form name=value.
func expandWith(t *testing.T, name string, settings ...string) (*experiment.Experiment, *experiment.Matrix) {
	t.Helper()
	e, err := experiment.Load(name, experiment.NewRegistry())
	require.NoError(t, err)
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		require.NoError(t, e.Set(key, value))
	}
	m, err := experiment.Expand(e)
	require.NoError(t, err)
	return e, m
}

// The user learns of a problem when it first occurs, and only then.
func TestProblemIsReportedAtOnce(t *testing.T) {
	for outcome, want := range map[results.Outcome][]string{
		results.OutcomeLate:    {"the logs of the servers are in logs"},
		results.OutcomeInvalid: {"clients=1, repetition 1 is invalid: no leader; see logs/ in the run directory"},
		results.OutcomeFailed:  {"clients=1, repetition 1 failed: no leader; see logs/ in the run directory"},
	} {
		l := labtest.Lab{Complete: func(j lab.Job, trial *results.Trial) {
			if j.Variant.ID == "v01" {
				trial.Downgrade(outcome, "no leader")
				trial.Logs = []string{"logs/v01-r1-node1.log"}
			}
		}}
		l.Run(t, newRunner(t, twoVariants+"measure: {repetitions: 4, profile-duration: 0s}"))
		assert.Equal(t, want, l.Notices, outcome)
	}
}

// A stall at the message-size limit is a result if chunking strategies are compared, and else a problem.
func TestLimitIsReportedAtOnceUnlessItIsTheSubject(t *testing.T) {
	for name, notices := range map[string]int{"chunking-short": 0, "batching-short": 1} {
		l := labtest.Lab{Complete: func(j lab.Job, trial *results.Trial) {
			if j.Variant.ID == "v02" {
				trial.Downgrade(results.OutcomeFailed, "replication stalls")
				trial.Limit = &results.Limit{Kind: results.LimitStalls, Bytes: 64 << 10}
			}
		}}
		l.Run(t, newRunner(t, name))
		assert.Len(t, l.Notices, notices, name)
	}
}

func TestSingleRepetitionIsWarnedOf(t *testing.T) {
	assert.False(t, newRunner(t, "chunking-short").Plan().Warnings.Has(warning.FewRepetitions))

	e, m := expandWith(t, "chunking-short")
	require.NoError(t, e.SetMeasure("repetitions", "1"))
	r := study.NewRunner(compare.Study{}, study.NewRun(e, m), e, m)
	assert.True(t, r.Plan().Warnings.Has(warning.FewRepetitions))
}

// A batch with an invalid trial is retried, twice per run at most. All its trials stay on record,
// as superseded ones. A consistency violation is never retried.
func TestRetry(t *testing.T) {
	for name, tt := range map[string]struct {
		outcome    results.Outcome
		violations []string
		times      int // that the trial of the first variant has the outcome
		retries    int
	}{
		"valid":          {outcome: results.OutcomeOK, times: 1},
		"late":           {outcome: results.OutcomeLate, times: 1, retries: 1},
		"invalid":        {outcome: results.OutcomeInvalid, times: 1, retries: 1},
		"always invalid": {outcome: results.OutcomeInvalid, times: 100, retries: 2},
		"a lost write":   {outcome: results.OutcomeInvalid, violations: []string{"lost"}, times: 1},
	} {
		s := newRunner(t, twoVariants+"fixed: {topology: multi-process}\nbaseline: {clients: 1}\n"+
			"measure: {repetitions: 4, profile-duration: 0s}")
		left := tt.times
		l := labtest.Lab{Complete: func(j lab.Job, trial *results.Trial) {
			if j.Variant.ID == "v01" && left > 0 {
				left--
				trial.Outcome = tt.outcome
				trial.Violations = tt.violations
			}
		}}
		l.Run(t, s)
		assert.Len(t, l.Batches, 4+tt.retries, name)
		assert.Len(t, s.Run.AttemptsOf("v02", results.TrialMeasured), 4+tt.retries, name)
		assert.Len(t, s.Run.TrialsOf("v02", results.TrialMeasured), 4, name)
		assert.Len(t, s.Run.Trials, s.Run.TrialsPlanned, name)
	}
}

// A crash is reported although its batch is repeated, and the files of its trial are not overwritten.
// No metric comes from that attempt.
func TestRetryKeepsACrash(t *testing.T) {
	s := newRunner(t, "fixed: {topology: multi-process}\nvary: {batching: [greedy, none]}\nbaseline: {batching: greedy}")
	var l labtest.Lab
	l.Complete = func(j lab.Job, trial *results.Trial) {
		switch {
		case len(l.Batches) > 1:
		case j.Variant.Baseline:
			trial.Downgrade(results.OutcomeInvalid, "acknowledged writes could not be read back")
		case j.Variant.Role == results.RoleMeasured:
			trial.Downgrade(results.OutcomeFailed, "node 2 exited")
		}
	}
	l.Run(t, s)

	summary := runtest.Summarize(s.Run)
	assert.Contains(t, summary.Warnings.Strings(), "batching=none, repetition 1: the trial failed: node 2 exited")
	assert.Equal(t, 1.0, analysis.ErrorRates(s.Run, "v02", results.AllOperations, true)[0], "a gate counts the crash")
	assert.Zero(t, analysis.ErrorRates(s.Run, "v01", results.AllOperations, true)[0], "but not the invalid trial")
	attempts := s.Run.AttemptsOf("v02", results.TrialMeasured)
	assert.NotEqual(t, attempts[0].FilePrefix(), attempts[1].FilePrefix())
	for _, v := range summary.Variants {
		assert.Equal(t, s.Run.Experiment.Repetitions, v.Trials, v.Variant.Name)
	}
}

// A variant that has failed twice in a row is not started again.
func TestFailedVariantIsGivenUp(t *testing.T) {
	s := newRunner(t, twoVariants+"measure: {repetitions: 4, profile-duration: 0s}")
	starts := map[string]int{}
	l := labtest.Lab{Complete: func(j lab.Job, trial *results.Trial) {
		if starts[j.Variant.ID]++; j.Variant.ID == "v02" {
			trial.Downgrade(results.OutcomeFailed, "no leader")
		}
	}}
	l.Run(t, s)
	assert.Equal(t, map[string]int{"v01": 4, "v02": results.MaxConsecutiveFailures, "v03": 4}, starts)
	assert.Equal(t, map[string]string{"v02": "no leader"}, s.Run.FailedVariants())
}

// The time left starts at the planned lengths, and then follows the trials.
func TestTimeLeft(t *testing.T) {
	s := newRunner(t, twoVariants+"measure: {warmup: 1s, duration: 2s, repetitions: 4, profile-duration: 0s}")
	trials := s.Plan().Trials()
	l := labtest.Lab{Complete: func(lab.Job, *results.Trial) { time.Sleep(time.Minute) }}
	l.Run(t, s)
	assert.Equal(t, study.Status{Planned: trials, Remaining: time.Duration(3*trials) * time.Second}, l.Progress[0].Status)
	for _, p := range l.Progress[1:] {
		assert.Equal(t, time.Duration(trials-p.Done)*62*time.Second, p.Remaining)
	}
}

// A cheap trial must not make the costly ones seem cheap, once each variant has had one.
func TestTimeLeftFollowsEachVariant(t *testing.T) {
	s := newRunner(t, "fixed: {topology: simulated, link-delay: 1ms}\nvary: {clients: [1, 256]}\n"+
		"measure: {duration: 10s, repetitions: 3}")
	extra := func(j lab.Job) time.Duration { return time.Duration(j.Variant.Spec().Load.Clients) * time.Second }
	l := labtest.Lab{Complete: func(j lab.Job, _ *results.Trial) { time.Sleep(extra(j)) }}
	l.Run(t, s)
	assert.Zero(t, l.Progress[0].Remaining, "virtual seconds say nothing about real ones")
	var left time.Duration
	for i := len(l.Batches) - 1; i >= len(s.Matrix.Variants); i-- {
		left += l.Batches[i].Window + extra(l.Batches[i].Jobs[0])
		assert.Equal(t, left, l.Progress[i].Remaining)
	}
}

func TestBuiltinExperimentsHaveEnoughRepetitions(t *testing.T) {
	for _, name := range []string{"quick", "chunk-size", "chunk-size-short", "reads", "wan", "failover", "batching"} {
		e, m := expandWith(t, name)
		require.NoError(t, e.SetMeasure("repetitions", strconv.Itoa(e.Measure.Repetitions)))
		assert.Empty(t, study.NewRunner(compare.Study{}, study.NewRun(e, m), e, m).Plan().Warnings, name)
	}
}

func TestSimulationIsRetriedOnlyIfItDependsOnTheMachine(t *testing.T) {
	for cores, attempts := range map[string]int{"0": 1, "2": 2} {
		s := newRunner(t, twoVariants+"fixed: {topology: simulated, link-delay: 1ms, cores: "+cores+"}\n"+
			"measure: {repetitions: 1}")
		l := labtest.Lab{Complete: func(j lab.Job, trial *results.Trial) {
			if j.Variant.ID == "v02" {
				trial.Outcome = results.OutcomeInvalid
			}
		}}
		l.Run(t, s)
		assert.Len(t, s.Run.AttemptsOf("v02", results.TrialMeasured), attempts, cores)
	}
}

func TestFewRepetitionsWarnOnlyIfVariantsAreCompared(t *testing.T) {
	for axis, isWarning := range map[string]bool{"tick": true, "link-delay": false} {
		plan := newRunner(t, "vary: {"+axis+": [1ms, 5ms]}\nmeasure: {repetitions: 1}").Plan()
		assert.Equal(t, isWarning, plan.Warnings.Has(warning.FewRepetitions), axis)
	}
}
