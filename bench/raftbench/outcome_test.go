package raftbench

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/study/compare"
	"raftlab/bench/internal/testsupport/clustertest"
	"raftlab/bench/internal/testsupport/fakestore"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/studytest"
	"raftlab/internal/testutil"
)

// assertExitCode checks the exit code that an error, which may be nil, would result in.
func assertExitCode(t *testing.T, want int, err error, name any) {
	t.Helper()
	got := exitDone
	if err != nil {
		got = exitCode(t.Context(), err)
	}
	assert.Equal(t, want, got, "%v: %v", name, err)
}

func TestExitCodeOfTrials(t *testing.T) {
	trial := func(variantID string, outcome results.Outcome, operations uint64) results.Trial {
		return results.Trial{
			Variant:    variantID,
			Kind:       results.TrialMeasured,
			Repetition: 1,
			Outcome:    outcome,
			LoadResult: results.LoadResult{Operations: operations, OpsPerS: float64(operations)},
		}
	}
	var (
		valid    = trial("v01", results.OutcomeOK, 5)
		invalid  = trial("v01", results.OutcomeInvalid, 5)
		wentDown = trial("v01", results.OutcomeFailed, 5)
		failed   = trial("v02", results.OutcomeFailed, 0)
	)
	for name, tt := range map[string]struct {
		trials []results.Trial
		want   int
	}{
		"one is valid":    {trials: []results.Trial{wentDown, invalid, failed, valid}, want: exitDone},
		"all are invalid": {trials: []results.Trial{invalid, invalid}, want: exitInvalid},
		"all failed":      {trials: []results.Trial{wentDown, failed}, want: exitFailed},
		"no operations":   {trials: []results.Trial{failed}, want: exitFailed},
	} {
		run := &results.Run{Trials: tt.trials, Variants: []results.Variant{
			{ID: "v01", Role: results.RoleMeasured},
		}}
		assertExitCode(t, tt.want, checkOutcome(studytest.Report(run), false), name)
	}
}

// Operations that fail during a fault can leave the p99 latency without a value.
func TestErrorsDuringAFaultAreNoFailure(t *testing.T) {
	for events, want := range map[string]int{
		"partition leader at 1s for 3s": exitDone,
		"kill leader at 1s":             exitDone,
		"none":                          exitInvalid,
	} {
		for _, load := range []struct{ rate, metric string }{
			{rate: "100", metric: results.MetricAuto},
			{rate: "0", metric: results.MetricP99},
		} {
			for _, kind := range []results.RunKind{results.RunLoad, results.RunComparison} {
				trial := fakeTrial("v01", 1, 1000)
				trial.Errors = 500
				trial.Response[results.AllOperations] = results.Latency{Count: 1500, P99Ns: results.FailedLatencyNs}
				config := map[string]string{"events": events, "rate": load.rate}
				run := &results.Run{
					Complete:   true,
					Experiment: results.ExperimentInfo{Metric: load.metric, Repetitions: 1},
					Variants:   []results.Variant{{ID: "v01", Role: results.RoleMeasured, Config: config}},
					Trials:     []results.Trial{trial},
				}
				runtest.Plan(run, design.Question{Kind: kind})
				assertExitCode(t, want, checkOutcome(studytest.Report(run), false), config)
				assertExitCode(t, want, compare.CheckMeasured(studytest.Report(run)), config)
			}
		}
	}
}

// With --verify, every history must have been checked.
func TestExitCodeOfVerify(t *testing.T) {
	for inconclusive, want := range map[int]int{0: exitDone, 1: exitInconclusive, 2: exitInconclusive} {
		trial := fakeTrial("v01", 1, 5)
		trial.Histories = &results.HistoryCheck{Keys: 2, Inconclusive: inconclusive}
		run := &results.Run{
			Variants: []results.Variant{{ID: "v01", Role: results.RoleMeasured}},
			Trials:   []results.Trial{trial},
		}
		assertExitCode(t, want, checkOutcome(studytest.Report(run), true), trial.Histories)
	}
}

func TestExitCodeOfGate(t *testing.T) {
	const repetitions = 8
	for name, tt := range map[string]struct {
		before, after, noise float64
		want                 int
	}{
		"as fast":            {before: 1000, after: 1000, noise: 0.001, want: exitDone},
		"half as fast":       {before: 1000, after: 500, noise: 0.001, want: exitRegression},
		"too noisy":          {before: 1000, after: 1000, noise: 0.3, want: exitInconclusive},
		"the baseline fails": {before: 0, after: 1000, noise: 0.001, want: exitFailed},
	} {
		run := &results.Run{
			Experiment: results.ExperimentInfo{
				Axes: []string{"codec"}, Metric: "ops/s", Repetitions: repetitions, MaxRegression: 0.05,
			},
			Variants: []results.Variant{
				{ID: "v01", Role: results.RoleMeasured, Baseline: true, Params: map[string]string{"codec": "old"}},
				{ID: "v02", Role: results.RoleMeasured, Params: map[string]string{"codec": "new"}},
			},
		}
		for i := 1; i <= repetitions; i++ {
			after := tt.after * (1 + tt.noise*float64(i%4-1))
			run.Trials = append(run.Trials, fakeTrial("v01", i, tt.before), fakeTrial("v02", i, after))
		}
		assertExitCode(t, tt.want, checkOutcome(studytest.Report(run), false), name)
	}
}

// A consistency violation in any kind of trial fails the run, even if the run was interrupted.
func TestViolationFailsTheRun(t *testing.T) {
	const violation = "key 7 is at revision 1, but revision 2 was acknowledged"
	for name, tt := range map[string]struct {
		trial       results.Trial
		interrupted bool
	}{
		"measured": {trial: results.Trial{Kind: results.TrialMeasured}},
		"profile": {trial: results.Trial{
			Kind:       results.TrialProfile,
			Outcome:    results.OutcomeInvalid,
			LoadResult: results.LoadResult{Operations: 5},
		}},
		"interrupted": {trial: results.Trial{Kind: results.TrialMeasured}, interrupted: true},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if tt.interrupted {
				cancel()
			}
			tt.trial.Violations = []string{violation}
			run := &results.Run{Trials: []results.Trial{fakeTrial("v01", 1, 5), tt.trial}}

			_, err := finish("", run, false, ctx.Err())
			assert.ErrorContains(t, err, violation)
			assert.Equal(t, exitFailed, exitCode(ctx, err))
		})
	}
}

// registerMapStore registers an in-memory store as target=map. start may be nil.
func registerMapStore(t *testing.T, start func(context.Context, driver.StartConfig) (*fakestore.Servers, error)) {
	t.Helper()
	registerSystem(t, &fakestore.Store{Name: "map", Start: start})
}

// A variant that works at first and then fails permanently has no result, so the run must fail.
func TestRunThatMeasuredNothingFails(t *testing.T) {
	starts := 0
	registerMapStore(t, func(context.Context, driver.StartConfig) (*fakestore.Servers, error) {
		if starts++; starts > 2 {
			return nil, errors.New("out of order")
		}
		return &fakestore.Servers{Endpoints: []string{"here"}}, nil
	})
	code, _, stderr := raftbench(t.Context(), "run", experimentFile(t, `
name: x
fixed: {target: map, op: put, clients: 1}
measure: {warmup: 0s, duration: 50ms, repetitions: 4, profile-duration: 0s}
`))
	assert.Equal(t, exitFailed, code)
	assert.Regexp(t, "nothing was measured: target.map: out of order", stderr)
}

// If the keys of any variant do not fit, nothing is written, and the remaining experiments do not run.
func TestKeysThatDoNotFitStopTheCommand(t *testing.T) {
	c := clustertest.Start(t, cluster.Config{Nodes: 1})
	store := c.Node(1).Local().Store()
	before := store.State().Revision
	for source, want := range map[string]string{
		"fixed: {value-size: 1MiB}\nvary: {keys: [1, 100000000]}":                    "keys=100000000 value-size=1MiB",
		"fixed: {op: insert, value-size: 1MiB}\nmeasure: {warmup: 1h, duration: 1h}": "inserts in 2h0m0s",
	} {
		file := experimentFile(t, "name: x\n"+source)
		code, _, stderr := raftbench(t.Context(), "run", file, file, "--endpoints", c.Endpoints()[0])
		assert.Equal(t, exitUsage, code)
		assert.Equal(t, 1, strings.Count(stderr, want), stderr)
	}
	assert.Equal(t, before, store.State().Revision)
}

// A result is printed even if its files cannot be written. A directory in the place of a file stands
// for a disk that has filled up during the run.
func TestResultSurvivesFailedWrites(t *testing.T) {
	const hlog = "histograms/v01-r1.hlog"
	files := []string{rundir.RunFile, rundir.BatchesFile, rundir.ResultsFile, page.HTMLFile, hlog}
	for _, file := range testutil.FewIfShort(t, files) {
		for _, repetitions := range []string{"1", "2"} {
			t.Run(file+"/"+repetitions, func(t *testing.T) {
				dir := newRunPath(t)
				registerMapStore(t, func(context.Context, driver.StartConfig) (*fakestore.Servers, error) {
					path := filepath.Join(dir, file)
					err := errors.Join(os.RemoveAll(path), os.MkdirAll(path, 0o700))
					return &fakestore.Servers{Endpoints: []string{"here"}}, err
				})
				code, stdout, stderr := raftbench(t.Context(), "run", "--target", "map", "-c", "1", "-d", "50ms",
					"--warmup", "0s", "--no-profiles", "--repetitions", repetitions, "--out", dir)
				assert.Equal(t, exitFailed, code)
				assert.Contains(t, stdout, "Throughput")
				assert.NotContains(t, unwrap(stdout), "write "+dir, "the trial is valid")
				isWrittenAtEnd := file == rundir.RunFile || file == page.HTMLFile
				isCutShort := repetitions == "2" && !isWrittenAtEnd
				assert.Equal(t, isCutShort, strings.Contains(unwrap(stdout), "of the planned"), stdout)
				assert.Contains(t, stderr, "write "+filepath.Join(dir, file))
			})
		}
	}
}

// Further experiments would blame their variants for a disk that is full.
func TestFailedWriteStopsTheCommand(t *testing.T) {
	registerMapStore(t, func(context.Context, driver.StartConfig) (*fakestore.Servers, error) {
		paths, err := filepath.Glob(filepath.Join(runsRoot, "*", rundir.ResultsFile))
		for _, path := range paths {
			err = errors.Join(err, os.RemoveAll(path), os.Mkdir(path, 0o700))
		}
		return &fakestore.Servers{Endpoints: []string{"here"}}, err
	})
	file := experimentFile(t, `
name: x
fixed: {target: map, op: put, clients: 1}
measure: {warmup: 0s, duration: 50ms, repetitions: 1, profile-duration: 0s}
`)
	code, stdout, stderr := raftbench(t.Context(), "run", file, file)
	assert.Equal(t, exitFailed, code)
	assert.Contains(t, stdout, "ops/s")
	assert.Equal(t, 1, strings.Count(stderr, rundir.ErrNotSaved.Error()), stderr)
}
