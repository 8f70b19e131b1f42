package raftbench

import (
	"archive/zip"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/command/resolve"
	"raftlab/bench/internal/command/view"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report/export"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/recording"
	"raftlab/bench/internal/results/rundir"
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
	for _, name := range []string{"load", "events", "mix", "large", "comparison", "rate-curve", "gate", "explanation"} {
		code, stdout, stderr := raftbench(t.Context(), "report", name, "--format", "json")
		require.Equal(t, exitDone, code, stderr)
		var got verdicts
		require.NoError(t, json.Unmarshal([]byte(stdout), &got))
		require.NotEmpty(t, got.Variants, name)
		assert.Equal(t, readJSON[verdicts](t, filepath.Join(runsRoot, name, export.JSONFile)), got, name)
	}
}

func TestCommandsOpenStoredRuns(t *testing.T) {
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

// The stored comparison was recorded from the stored experiment and preset.
func TestStoredExperimentAndPresetKeepTheirMeaning(t *testing.T) {
	chdirToStoredFiles(t)
	stored, err := rundir.Read(filepath.Join(runsRoot, "comparison"))
	require.NoError(t, err)

	targets := experiment.NewRegistry()
	preset, err := experiment.LoadPreset("preset.yaml", targets)
	require.NoError(t, err)
	assert.Equal(t, stored.Request.Presets[0], preset.Preset)

	e, m, err := resolve.Request(stored.Request, targets)
	require.NoError(t, err)
	assert.Equal(t, stored.Design, m.Design)
	assert.Equal(t, stored.Experiment.Explicit, e.Explicit())
	assertKeeps(t, "variants", asJSON(t, stored.Variants), asJSON(t, m.Variants))
	assert.Equal(t, stored.Experiment.DurationS, e.Measure.Duration.Seconds())
	assert.Equal(t, stored.Experiment.Repetitions, e.Measure.Repetitions)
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
