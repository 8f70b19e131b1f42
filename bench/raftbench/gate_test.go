package raftbench

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
)

// runFolder writes a run with one variant a name, each with these throughputs; 0 is a
// trial without any operation.
func runFolder(t *testing.T, id string, ops map[string][]float64) string {
	t.Helper()
	run := &results.Run{
		Schema: results.Schema, ID: id, Complete: true,
		Experiment: results.ExperimentInfo{Name: "made", Metric: "ops/s", Axes: []string{"server-bin"}, Repetitions: 6},
	}
	for _, name := range []string{"old", "new", "other"} {
		figures, ok := ops[name]
		if !ok {
			continue
		}
		v := results.Variant{ID: "v" + name, Name: "server-bin=" + name, Role: results.RoleMeasured, Params: map[string]string{"server-bin": name}}
		run.Variants = append(run.Variants, v)
		for i, x := range figures {
			trial := results.Trial{Variant: v.ID, Repetition: i + 1, Kind: results.TrialMeasured, Outcome: results.OutcomeFailed, Problem: "all refused"}
			if x > 0 {
				trial.Outcome, trial.Problem, trial.Operations, trial.OpsPerS = results.OutcomeOK, "", uint64(x), x
				trial.Response = map[string]results.Latency{"all": {P99Ns: int64(1e9 / x)}}
			}
			run.Trials = append(run.Trials, trial)
		}
	}
	raw, err := json.Marshal(run)
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, results.RunFile), raw, 0o600))
	return dir
}

// TestReportOfSeveral: one after the other.
func TestReportOfSeveral(t *testing.T) {
	a := runFolder(t, "aaaa", map[string][]float64{"old": {1000, 1001}})
	b := runFolder(t, "bbbb", map[string][]float64{"old": {2000, 2001}, "new": {500, 501}})
	code, stdout, stderr := commandLine(t.Context(), "report", a, b)
	require.Equal(t, 0, code, stderr)
	for _, s := range []string{"1. made", "2. made"} {
		require.Contains(t, stdout, s)
	}
	code, _, stderr = commandLine(t.Context(), "report", a, b, "--format", "html")
	require.EqualValues(t, exitUsage, code, "html of two runs: exit %d", code)
	require.Contains(t, stderr, "html takes one run, not 2", "html of two runs: exit %d", code)
}

// TestBadRunFolders: each is refused in one line, by all that read runs.
func TestBadRunFolders(t *testing.T) {
	good := runFolder(t, "aaaa", map[string][]float64{"old": {1000, 1001}})
	newer, unreadable := t.TempDir(), t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(newer, results.RunFile), []byte(`{"schema": 99}`), 0o600))
	require.NoError(t, os.Mkdir(filepath.Join(unreadable, results.RunFile), 0o700))
	t.Chdir(t.TempDir())
	for name, c := range map[string]struct {
		dir  string
		code int
		want string
	}{
		"missing":      {"/nonexistent/run", 2, `no run "/nonexistent/run": neither a run folder nor one in profiles`},
		"empty folder": {t.TempDir(), 2, "neither a run folder nor one in profiles"},
		"newer schema": {newer, 2, "schema 99; this build reads 4"},
		"unreadable":   {unreadable, 1, "is a directory"},
	} {
		for _, args := range [][]string{{"report", c.dir}, {"report", good, c.dir}} {
			code, stdout, stderr := commandLine(t.Context(), args...)
			if code != c.code || !strings.Contains(stderr, c.want) || strings.Count(stderr, "\n") != 1 || stdout != "" {
				t.Errorf("%s, %s: exit %d, %s%s", name, args[0], code, stdout, stderr)
			}
		}
	}
}

// The exit code of a regression gate says whether the new build is good, bad or can't be compared.
func TestExitCodeOfAGate(t *testing.T) {
	for name, test := range map[string]struct {
		old, factor, noise float64
		code               int
	}{
		"as good": {1000, 1, 0.001, exitDone}, "half as fast": {1000, 0.5, 0.001, exitMissed}, "not sure": {1000, 1, 0.3, exitInconclusive},
		"the old one fails": {0, 1, 0.001, exitFailed},
	} {
		run := &results.Run{
			Experiment: results.ExperimentInfo{Axes: []string{"codec"}, Metric: "ops/s", Margin: 0.02, Repetitions: 8, MaxRegression: 0.05},
			Variants: []results.Variant{
				{ID: "v01", Role: results.RoleMeasured, Baseline: true, Params: map[string]string{"codec": "old"}},
				{ID: "v02", Role: results.RoleMeasured, BaselineID: "v01", Params: map[string]string{"codec": "new"}},
			},
		}
		for repetition := 1; repetition <= 8; repetition++ {
			for i, ops := range []float64{test.old, 1000 * test.factor * (1 + test.noise*float64(repetition%4-1))} {
				outcome := results.OutcomeOK
				if ops == 0 {
					outcome = results.OutcomeFailed
				}
				run.Trials = append(run.Trials, results.Trial{
					Variant: run.Variants[i].ID, Repetition: repetition, Kind: results.TrialMeasured, Outcome: outcome,
					WindowS: 1, Operations: uint64(ops), OpsPerS: ops,
				})
			}
		}
		code := exitDone
		if _, err := finish("", run, false, nil); err != nil {
			code = exitCode(t.Context(), err)
		}
		assert.Equal(t, test.code, code, name)
	}
}

// Flags reach the experiment.
func TestFlagsOfAnExperiment(t *testing.T) {
	f := runFlags{vary: []string{`server-bin="a,b",c`}, metric: "p99", profileDuration: 7 * time.Second, duration: 3 * time.Second, repetitions: 9}
	e, err := experiment.Load("quick")
	require.NoError(t, err)
	require.NoError(t, f.applyTo(e, func(string) bool { return true }))
	assert.Equal(t, "p99-latency-ns 7s 3s 9", fmt.Sprint(e.Metric, " ", e.Measure.ProfileDuration, " ", e.Measure.Duration, " ", e.Measure.Repetitions))
	assert.Contains(t, e.Alternatives[0], experiment.Axis{Key: "server-bin", Values: []string{"a,b", "c"}}, "a quoted comma")
}
