package raftbench

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/testsupport/runtest"
)

// recordRun writes a run directory with one variant for each of the builds "old" and "new" that has
// throughputs. A throughput of 0 stands for a failed trial.
func recordRun(t *testing.T, id string, throughputs map[string][]float64) string {
	t.Helper()
	run := &results.Run{
		Schema:     results.Schema,
		ID:         id,
		Complete:   true,
		Experiment: results.ExperimentInfo{Name: "fake", Metric: "ops/s", Axes: []string{"server-bin"}, Repetitions: 6},
	}
	for _, build := range []string{"old", "new"} {
		if throughputs[build] == nil {
			continue
		}
		v := results.Variant{
			ID:     "v" + build,
			Name:   "server-bin=" + build,
			Role:   results.RoleMeasured,
			Params: map[string]string{"server-bin": build},
		}
		run.Variants = append(run.Variants, v)
		for i, throughput := range throughputs[build] {
			run.Trials = append(run.Trials, fakeTrial(v.ID, i+1, throughput))
		}
	}

	data, err := json.Marshal(runtest.Planned(run))
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, rundir.RunFile), data, 0o600))
	return dir
}

// fakeTrial returns a trial of one second with the given throughput, or a failed trial if that is
// 0.
func fakeTrial(variantID string, repetition int, throughput float64) results.Trial {
	trial := results.Trial{
		Variant:    variantID,
		Repetition: repetition,
		Kind:       results.TrialMeasured,
		LoadResult: results.LoadResult{WindowS: 1},
	}
	if throughput == 0 {
		trial.Outcome = results.OutcomeFailed
		trial.Problem = "all rejected"
		return trial
	}
	trial.Outcome = results.OutcomeOK
	trial.Operations = uint64(throughput)
	trial.OpsPerS = throughput
	trial.Response = map[string]results.Latency{results.AllOperations: {P99Ns: int64(1e9 / throughput)}}
	return trial
}

func TestReportOfSeveralRuns(t *testing.T) {
	a := recordRun(t, "aaaa", map[string][]float64{"old": {1000, 1001}})
	b := recordRun(t, "bbbb", map[string][]float64{"old": {2000, 2001}, "new": {500, 501}})

	code, stdout, stderr := raftbench(t.Context(), "report", a, b)
	require.Equal(t, exitDone, code, stderr)
	_, first, _ := raftbench(t.Context(), "report", a)
	_, second, _ := raftbench(t.Context(), "report", b)
	assert.Equal(t, first+"\n"+second, stdout)

	code, _, stderr = raftbench(t.Context(), "report", a, b, "--format", "html")
	assert.Equal(t, exitUsage, code)
	assert.Contains(t, stderr, "html takes one run, not 2")
}

// An invalid run directory results in a one-line error and no output, even next to a valid one.
func TestReportOfInvalidRun(t *testing.T) {
	valid := recordRun(t, "aaaa", map[string][]float64{"old": {1000, 1001}})
	newer := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(newer, rundir.RunFile), []byte(`{"schema": 99}`), 0o600))
	unreadable := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(unreadable, rundir.RunFile), 0o700))
	t.Chdir(t.TempDir())

	for name, tt := range map[string]struct {
		dir  string
		code int
		want string
	}{
		"missing":      {dir: "/nonexistent/run", code: exitUsage, want: `run "/nonexistent/run" not found`},
		"empty":        {dir: t.TempDir(), code: exitUsage, want: "neither a run directory nor the name or ID of a run"},
		"newer schema": {dir: newer, code: exitUsage, want: "has schema 99, but the newest that this"},
		"unreadable":   {dir: unreadable, code: exitFailed, want: "is a directory"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, args := range [][]string{{"report", tt.dir}, {"report", valid, tt.dir}} {
				code, stdout, stderr := raftbench(t.Context(), args...)
				assert.Equal(t, tt.code, code)
				assert.Empty(t, stdout)
				assert.Contains(t, stderr, tt.want)
				assert.Equal(t, 1, strings.Count(stderr, "\n"), "more than one line: %s", stderr)
			}
		})
	}
}

// The report of a run that measured nothing is printed, but the command fails just as the run did.
func TestReportOfEmptyRunFails(t *testing.T) {
	partlyFailed := recordRun(t, "aaaa", map[string][]float64{"old": {1000, 1001}, "new": {0, 0}})
	failed := recordRun(t, "bbbb", map[string][]float64{"old": {0, 0}})
	for format := range reportWriters {
		code, stdout, stderr := raftbench(t.Context(), "report", failed, "--format", format)
		assert.Equal(t, exitFailed, code, format)
		assert.NotEmpty(t, stdout, format)
		assert.Contains(t, stderr, failed+": nothing was measured: all rejected", format)
	}

	code, _, _ := raftbench(t.Context(), "report", failed, partlyFailed)
	assert.Equal(t, exitFailed, code)
	code, _, stderr := raftbench(t.Context(), "report", partlyFailed)
	assert.Equal(t, exitDone, code, stderr)
}

func TestOnlyCSVWarnsOnStderr(t *testing.T) {
	dir := recordRun(t, "aaaa", map[string][]float64{"old": {1000, 0, 1001}})
	for format := range reportWriters {
		code, _, stderr := raftbench(t.Context(), "report", dir, "--format", format)
		assert.Equal(t, exitDone, code, format)
		if format == "csv" {
			assert.Regexp(t, `^! .*the trial failed`, stderr)
		} else {
			assert.Empty(t, stderr, format)
		}
	}
}

// A run with an older schema gets the same one-line error however it is named, and does not hide the
// runs that this build can read.
func TestRunsOfOlderSchema(t *testing.T) {
	current := recordRun(t, "aaaa", map[string][]float64{"old": {1000, 1001}})
	t.Chdir(t.TempDir())
	const oldRun = `{"schema": 4, "warnings": ["this used to be a string"]}`
	for name, content := range map[string]string{
		"quick-1f0c/run.json":          oldRun,
		"overview/.overview":           "",
		"overview/throughput/run.json": oldRun,
		"overview/settings/run.json":   oldRun,
	} {
		path := filepath.Join(runsRoot, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	}

	for _, name := range []string{"profiles/quick-1f0c", "1f0c", "profiles/overview", "overview", "latest"} {
		for _, args := range [][]string{{"report", name}, {"compare", current, name}} {
			code, stdout, stderr := raftbench(t.Context(), args...)
			assert.Equal(t, exitUsage, code, args)
			assert.Empty(t, stdout, args)
			assert.Regexp(t, `^[^\n]*profiles/\S+/run.json has schema 4, but [^\n]* or repeat the run\n$`, stderr, args)
		}
	}

	runtest.Save(t, filepath.Join(runsRoot, "current"), runtest.Quick())
	code, latest, stderr := raftbench(t.Context(), "report", "latest")
	assert.Equal(t, exitDone, code, stderr)
	_, byDefault, _ := raftbench(t.Context(), "report")
	assert.Equal(t, latest, byDefault)
}

// A run may come from someone else, so none of its strings may control the terminal.
func TestControlCharactersOfARunAreNotPrinted(t *testing.T) {
	const controls = "\x1b\a\u009b\u202e"
	other := recordRun(t, "aaaa", map[string][]float64{"old": {1000, 1001}})
	for name, edit := range map[string]func(*results.Run){
		"question": func(r *results.Run) { r.Experiment.Question = controls },
		"baseline": func(r *results.Run) { r.Design.Groups[0].Baseline = controls },
		"problem": func(r *results.Run) {
			for i := range r.Trials {
				r.Trials[i].Downgrade(results.OutcomeFailed, controls)
			}
		},
	} {
		dir := recordRun(t, "bbbb", map[string][]float64{"old": {1000, 1001}})
		run, err := rundir.Read(dir)
		require.NoError(t, err)
		edit(run)
		data, err := json.Marshal(run)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(dir, rundir.RunFile), data, 0o600))

		commands := [][]string{{"compare", other, dir}}
		for format := range reportWriters {
			commands = append(commands, []string{"report", dir, "--format", format})
		}
		for _, args := range commands {
			_, stdout, stderr := raftbench(t.Context(), args...)
			assert.NotEmpty(t, stdout+stderr)
			assert.False(t, strings.ContainsAny(stdout+stderr, controls), "%s: %v", name, args)
		}
	}
}
