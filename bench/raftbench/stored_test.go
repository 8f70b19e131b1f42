package raftbench

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/command/resolve"
	"raftlab/bench/internal/command/view"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report/export"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/recording"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/target"
	"raftlab/internal/testutil"
)

// chdirToStoredFiles changes to a copy of what a user of release 0.10.0 has stored: a preset, an experiment, and in
// runsRoot an overview and a run of each kind, without their pages and profiles. Never record these again. For a new
// schema, add another archive.
func chdirToStoredFiles(t *testing.T) (runs []string) {
	t.Helper()
	chdirToArchive(t, "testdata/schema-10.zip")
	runs, err := rundir.List(runsRoot)
	require.NoError(t, err)
	require.Len(t, runs, 14)
	return runs
}

// chdirToRelease11 is like chdirToStoredFiles for release 0.11.0. Its preset names a library as its target, and its
// experiment has the keys that were new. Its runs include one that was killed, and some with an account of events.
func chdirToRelease11(t *testing.T) (runs []string) {
	t.Helper()
	chdirToArchive(t, "testdata/release-0.11.0.zip")
	runs, err := rundir.List(runsRoot)
	require.NoError(t, err)
	require.Len(t, runs, 8)
	return runs
}

func chdirToArchive(t *testing.T, path string) {
	t.Helper()
	archive, err := zip.OpenReader(path)
	require.NoError(t, err)
	t.Chdir(t.TempDir())
	require.NoError(t, os.CopyFS(".", archive))
	require.NoError(t, archive.Close())
}

func readJSON[T any](t *testing.T, path string) (value T) {
	t.Helper()
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(data, &value))
	return value
}

// assertKeeps checks that got has every value of stored, both decoded from JSON. It may have further fields.
func assertKeeps(t *testing.T, path string, stored, got any) {
	t.Helper()
	switch stored := stored.(type) {
	case map[string]any:
		fields, _ := got.(map[string]any)
		for key, value := range stored {
			assertKeeps(t, path+"."+key, value, fields[key])
		}
	case []any:
		if items, _ := got.([]any); assert.Len(t, items, len(stored), path) {
			for i, item := range stored {
				assertKeeps(t, path+"[]", item, items[i])
			}
		}
	default:
		assert.Equal(t, stored, got, path)
	}
}

// asJSON returns a value as it would be decoded from a file.
func asJSON(t *testing.T, value any) (decoded any) {
	t.Helper()
	data, err := json.Marshal(value)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(data, &decoded))
	return decoded
}

func TestStoredRunsOpenWhole(t *testing.T) {
	kinds := map[results.RunKind]bool{}
	for _, dir := range chdirToStoredFiles(t) {
		run, err := rundir.Read(dir)
		require.NoError(t, err)
		require.Equal(t, results.Schema, run.Schema, "rundir.Read must convert %s to the new schema", dir)
		kinds[run.Design.Kind] = true

		stored := readJSON[map[string]any](t, filepath.Join(dir, rundir.RunFile))
		delete(stored, "schema")
		assertKeeps(t, dir, stored, asJSON(t, run))
	}
	assert.Len(t, kinds, 5)

	file, err := os.Open(filepath.Join(runsRoot, "explanation", "messages", "v01-r1.json.gz"))
	require.NoError(t, err)
	defer func() { _ = file.Close() }()
	rec, err := recording.Read(file)
	require.NoError(t, err)
	assert.NotEmpty(t, rec.Messages)
}

// The archive has a run of schema 10 that received SIGKILL. Never record it again.
func TestStoredKilledRunKeepsItsTrials(t *testing.T) {
	chdirToArchive(t, "testdata/killed-10.zip")
	run := readRun(t, "killed")
	assert.False(t, run.Complete)
	require.Len(t, run.Trials, 1)
	stored := readJSON[map[string]any](t, filepath.Join("killed", rundir.BatchesFile))
	assertKeeps(t, "trials", stored["trials"], asJSON(t, run.Trials))
}

func TestRunsOfRelease11OpenWhole(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, hasOneGoroutine)
	for _, dir := range chdirToRelease11(t) {
		stored := readJSON[map[string]any](t, filepath.Join(dir, rundir.RunFile))
		delete(stored, "schema")
		switch filepath.Base(dir) {
		case "killed":
			batches, err := os.ReadFile(filepath.Join(dir, rundir.BatchesFile))
			require.NoError(t, err)
			var trials []any
			for line := range bytes.Lines(batches) {
				var batch struct{ Trials []any }
				require.NoError(t, json.Unmarshal(line, &batch))
				trials = append(trials, batch.Trials...)
			}
			require.Len(t, trials, 3)
			stored["trials"], stored["trials_completed"] = trials, 3.0
		case "clamped": // see TestStoredWarningsAboutWrongFigures
			delete(stored["trials"].([]any)[0].(map[string]any), "warnings")
		}
		assertKeeps(t, dir, stored, asJSON(t, readRun(t, dir)))

		for format := range reportWriters {
			code, stdout, stderr := raftbench(t.Context(), "report", dir, "--format", format)
			assert.Equal(t, exitDone, code, "%s as %s: %s", dir, format, stderr)
			assert.NotEmpty(t, stdout, "%s as %s", dir, format)
		}
	}
	assertKeepVerdicts(t, "comparison", "account", "explanation", "kept", "clamped")

	_, stdout, _ := raftbench(t.Context(), "report", "account")
	assert.Contains(t, unwrap(stdout), "node 1, the leader, was killed")
	assert.Contains(t, unwrap(stdout), "the leader began to send to node 1 waited 2.16 s")
}

// Release 0.11.0 recorded a warning for each of these, and reported them wrongly.
func TestStoredWarningsAboutWrongFigures(t *testing.T) {
	chdirToRelease11(t)
	_, stdout, _ := raftbench(t.Context(), "report", "clamped")
	assert.Contains(t, unwrap(stdout), "put 4.42 0 at least 60 s at least 60 s at least 60 s")
	assert.NotContains(t, stdout, "clamped-latency")
	_, stdout, _ = raftbench(t.Context(), "report", "clamped", "--format", "json")
	var got answer.Summary
	require.NoError(t, json.Unmarshal([]byte(stdout), &got))
	assert.True(t, got.Variants[0].Metrics["put-mean-latency-ns"].Censored)
	assert.False(t, got.Variants[0].Metrics["get-mean-latency-ns"].Censored)

	run := readRun(t, filepath.Join(runsRoot, "kept"))
	run.Trials[0].ShortSliceErrors = 7
	run.Trials[0].Warnings.Add(warning.Kind("short-slice-errors").New(warning.Example, "a bug"))
	runtest.Save(t, "short", run)
	_, stdout, _ = raftbench(t.Context(), "report", "short")
	assert.Contains(t, unwrap(stdout), "(7 errors)")
	assert.Contains(t, unwrap(stdout), `operations failed, for example with "a bug"`)
}

// Release 0.11.0 did not record how a target reads. A later run does, so that even a program without that target knows.
func TestCompareDoesNotRankGetsThatSkipTheRoundTrip(t *testing.T) {
	chdirToRelease11(t)
	code, _, stderr := raftbench(t.Context(), strings.Fields("run --preset hashicorp-raft --cores 0 --keys 10 --op get "+
		"-c 4 --link-delay 20ms --disk-delay-p99 0 -d 300ms --warmup 100ms --out later")...)
	require.Equal(t, exitDone, code, stderr)

	const reason = "hashicorp is not ranked against raftkv"
	for other, systems := range map[string][]target.System{"gets-hashicorp": libraries, "later": nil} {
		var stdout, stderr strings.Builder
		args := []string{"raftbench", "compare", "gets-raftkv", other}
		require.Equal(t, exitDone, Run(t.Context(), args, &stdout, &stderr, systems...), stderr.String())
		assert.Contains(t, unwrap(stdout.String()), reason, other)
		assert.NotContains(t, stdout.String(), "baseline", other)

		assert.Equal(t, exitUsage, Run(t.Context(), append(args, "--max-regression=10%"), &stdout, &stderr, systems...))
		assert.Contains(t, stderr.String(), reason, other)
	}
}

func TestCompareKnowsTheGuaranteesOfALibrary(t *testing.T) {
	chdirToRelease11(t)
	run := readRun(t, filepath.Join(runsRoot, "kept"))
	run.Variants[0].Config["ElectionTick"] = "50"
	runtest.Save(t, "patient", run)
	_, stdout, stderr := raftbench(t.Context(), "compare", "kept", "patient")
	assert.Contains(t, unwrap(stdout), "with ElectionTick=50", stderr)
}

// The fsyncs of release 0.11.0 were constant by default, and the commands of its runs must keep them so.
func TestStoredRunKeepsItsConstantFsyncs(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, dir := range chdirToRelease11(t) {
		_, stdout, _ := raftbench(t.Context(), "report", dir, "--format", "markdown")
		commands := regexp.MustCompile("`raftbench run .*`").FindAllString(stdout, -1)
		assert.NotEmpty(t, commands, dir)
		for _, command := range commands {
			assert.Contains(t, command, " --disk-delay-p99 0", dir)
		}
	}

	// With constant fsyncs, a trial settles at either 100 or about 130 ops/s, mostly by its seed. Four of them can have
	// an interval that reaches -35%, and the limit must lie beyond that.
	const kept = "run --preset etcd-raft --cores 0 --keys 10 -c 4 --disk-delay 10ms " +
		"-d 500ms --warmup 100ms --repetitions 4 --seed 577956147"
	for p99, want := range map[string]int{"0": exitDone, "20ms": exitUsage} {
		code, _, stderr := raftbench(t.Context(), strings.Fields(kept+" --out "+p99+" --disk-delay-p99 "+p99)...)
		require.Equal(t, exitDone, code, stderr)
		code, _, stderr = raftbench(t.Context(), "compare", "kept", p99, "--max-regression", "50%")
		assert.Equal(t, want, code, stderr)
		assert.Equal(t, want == exitUsage, strings.Contains(stderr, "with --disk-delay-p99 0"), stderr)
	}
}

// Release 0.11.0 recorded such a trial without its bounds and its warning.
func TestStoredRunGetsTheBoundsForAMissedSnapshot(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Chdir(t.TempDir())
	code, _, stderr := raftbench(t.Context(), strings.Fields("run --topology simulated --cores 0 --nodes 1 --rate 400 "+
		"--op mixed --read-ratio 0 --insert-ratio 0.5 --value-size 4KiB --keys 300 --storage wal --disk-delay 1ms "+
		"--set disk-bandwidth@1=10MB/s --snapshot-threshold-size 16MiB -d 1s --out new")...)
	require.Equal(t, exitDone, code, stderr)
	run := readRun(t, "new")
	want := run.Trials[0].Doubts
	require.Contains(t, want.CensoredMetrics, results.MetricP99)
	run.Trials[0].Doubts = results.Doubts{}
	runtest.Save(t, "old", run)

	for _, dir := range []string{"old", "new"} {
		r, err := all.Load(dir)
		require.NoError(t, err)
		assert.Equal(t, want, r.Run.Trials[0].Doubts, dir)
	}
}

// verdicts is the part of results.json that depends neither on wording nor on how figures are shown.
type verdicts struct {
	Kind, Gate string
	Variants   []struct {
		Trials, Samples, Errors int
		Failed, Overloaded      bool
	}
	Results []struct {
		Kind, Baseline, Best string
		Rows                 []struct {
			Variant, Advice string
			Comparison      struct{ Verdict string }
		}
	}
}

func TestStoredRunsKeepTheirVerdicts(t *testing.T) {
	chdirToStoredFiles(t)
	assertKeepVerdicts(t, "load", "events", "mix", "large", "comparison", "rate-curve", "gate", "explanation")
}

func assertKeepVerdicts(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		code, stdout, stderr := raftbench(t.Context(), "report", name, "--format", "json")
		require.Equal(t, exitDone, code, stderr)
		var got verdicts
		require.NoError(t, json.Unmarshal([]byte(stdout), &got))
		require.NotEmpty(t, got.Variants, name)
		assert.Equal(t, readJSON[verdicts](t, filepath.Join(runsRoot, name, export.JSONFile)), got, name)
	}
}

func TestCommandsOpenStoredRuns(t *testing.T) {
	testutil.SkipIfShort(t)
	runs := chdirToStoredFiles(t)
	copies := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(copies, runsRoot), os.DirFS(runsRoot)))
	server := view.NewHandler(runsRoot)
	for _, dir := range append(runs, filepath.Join(runsRoot, "overview")) {
		for _, args := range [][]string{{"report", dir}, {"compare", dir, filepath.Join(copies, dir)}} {
			code, stdout, stderr := raftbench(t.Context(), args...)
			assert.Equal(t, exitDone, code, "%s: %s", args, stderr)
			assert.NotEmpty(t, stdout, args)
		}

		url := "/runs" + strings.TrimPrefix(dir, runsRoot) + "/report.html"
		page := httptest.NewRecorder()
		server.ServeHTTP(page, httptest.NewRequestWithContext(t.Context(), http.MethodGet, url, nil))
		assert.Equal(t, http.StatusOK, page.Code, url)
		assert.Contains(t, page.Body.String(), "</html>", url)
	}

	reports, _, err := loadReports("overview")
	require.NoError(t, err)
	assert.Len(t, reports, 6, "the overview has lost a part")
}

// The stored comparison was recorded from the stored experiment and preset. The command in its report repeats it.
func TestStoredExperimentAndPresetKeepTheirMeaning(t *testing.T) {
	for release, chdir := range map[string]func(*testing.T) []string{
		"0.10.0": chdirToStoredFiles,
		"0.11.0": chdirToRelease11,
	} {
		t.Run(release, func(t *testing.T) {
			chdir(t)
			reports, _, err := loadReports("comparison")
			require.NoError(t, err)
			stored := reports[0].Run

			targets := experiment.NewRegistry()
			for _, system := range libraries {
				require.NoError(t, targets.AddSystem(system))
			}
			preset, err := experiment.LoadPreset("preset.yaml", targets)
			require.NoError(t, err)
			request := stored.Request
			request.Presets = slices.Clone(request.Presets)
			request.Presets[0] = preset

			e, m, err := resolve.Request(request, targets)
			require.NoError(t, err)
			assert.Equal(t, stored.Request.Presets, e.InOwnNames(request).Presets)
			assert.Equal(t, stored.Design, m.Design)
			explicit := maps.Clone(stored.Experiment.Explicit)
			explicit["disk-delay-p99"] = "0s"
			assert.Equal(t, explicit, e.Explicit())
			assertKeeps(t, "variants", asJSON(t, stored.Variants), asJSON(t, m.Variants))
			assert.Equal(t, stored.Experiment.Repetitions, e.Measure.Repetitions)

			runner := study.NewRunner(all.For(stored), study.NewRun(e, m), e, m)
			assert.Equal(t, stored.Experiment.DurationS, runner.Plan().Options.Duration.Seconds())
			assert.Equal(t, stored.Experiment.Columns, runner.Run.Experiment.Columns)
			assert.Equal(t, asJSON(t, stored.Experiment.Reasons), asJSON(t, runner.Run.Experiment.Reasons))
		})
	}
}

// The settings are the same, but the load is not.
func TestStoredMixedLoadIsNotComparedWithANewOne(t *testing.T) {
	chdirToStoredFiles(t)
	for name, isComparable := range map[string]bool{"load": true, "mix": false, "large": false} {
		stored, later := filepath.Join(runsRoot, name), filepath.Join(t.TempDir(), "run")
		run, err := rundir.Read(stored)
		require.NoError(t, err)
		run.LoadVersion = results.LoadVersion
		dir, err := rundir.Create(later)
		require.NoError(t, err)
		require.NoError(t, dir.WriteRun(run))
		dir.Close()

		code, _, stderr := raftbench(t.Context(), "compare", stored, later)
		assert.Equal(t, isComparable, code == exitDone, stderr)
		assert.Equal(t, !isComparable, strings.Contains(unwrap(stderr), "the version of the generator"), stderr)
	}
}

// Release 0.10.0 recorded MaxAppendEntries as max-append-entries.
func TestRenamedOptionStillPairsItsVariants(t *testing.T) {
	later, stored := newRunPath(t), newRunPath(t)
	args := strings.Fields("run --preset hashicorp-raft --cores 0 --keys 1 -c 16 --disk-delay 10ms -d 200ms " +
		"--warmup 100ms --repetitions 1 --vary MaxAppendEntries=1,8 --out " + later)
	code, _, stderr := raftbench(t.Context(), args...)
	require.Equal(t, exitDone, code, stderr)

	data, err := os.ReadFile(filepath.Join(later, rundir.RunFile))
	require.NoError(t, err)
	var run results.Run
	renamed := strings.ReplaceAll(string(data), "MaxAppendEntries", "max-append-entries")
	require.NoError(t, json.Unmarshal([]byte(renamed), &run))
	for i := range run.Variants {
		run.Variants[i].Aliases = nil
	}
	slices.Reverse(run.Variants) // their order must not pair them
	dir, err := rundir.Create(stored)
	require.NoError(t, err)
	require.NoError(t, dir.WriteRun(&run))
	dir.Close()

	code, stdout, stderr := raftbench(t.Context(), "compare", stored, later)
	require.Equal(t, exitDone, code, stderr)
	for _, value := range []string{"1", "8"} {
		assert.Contains(t, unwrap(stdout), "max-append-entries="+value+" MaxAppendEntries="+value)
	}
}
