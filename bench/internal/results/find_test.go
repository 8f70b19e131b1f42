package results

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The list has broken runs too, and leaves out other folders. The latest run is the last readable one, but
// for the sample run of the repository.
func TestFindRun(t *testing.T) {
	root := t.TempDir()
	folder := func(name string) string { return filepath.Join(root, name) }
	want := []string{folder("20260102-quick-bbbb"), folder("20260101-quick-aaaa"), folder("empty"), folder("newer"), folder("reference")}
	for i, dir := range want {
		f, err := CreateRunDir(dir)
		require.NoError(t, err)
		run := recorded()
		if run.Started = time.Unix(int64(i), 0); i == 0 {
			run.Started = time.Now().AddDate(4, 0, 0) // by a wrong clock
		}
		require.NoError(t, f.WriteRun(run))
		path := filepath.Join(dir, RunFile)
		if content, broken := map[string]string{"newer": `{"schema": 99}`, "empty": ""}[filepath.Base(dir)]; broken {
			require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
		}
		written := time.Unix(int64(9-i), 0) // copied in another order
		if i == 0 || strings.Contains("empty newer", filepath.Base(dir)) {
			written = time.Unix(int64(i), 0)
		}
		require.NoError(t, os.Chtimes(path, written, written))
	}
	require.NoError(t, os.Mkdir(folder("notes"), 0o700))
	require.NoError(t, os.MkdirAll(filepath.Join(folder("strange"), RunFile), 0o700))
	folders, err := ListRuns(root)
	require.NoError(t, err)
	assert.Equal(t, want, folders)

	for name, want := range map[string]string{"latest": want[1], "bbbb": want[0], "20260102-quick-bbbb": want[0], want[0]: want[0]} {
		dir, err := FindRun(root, name)
		require.NoError(t, err, name)
		assert.Equal(t, want, dir, name)
	}
	var usage *UsageError
	for root, name := range map[string]string{root: "cccc", t.TempDir(): "latest"} {
		_, err := FindRun(root, name)
		assert.ErrorAs(t, err, &usage, name)
	}
}

// The run before is complete, asked the same of the same hardware, and was on a quiet machine. One of another
// build comes first. Others are skipped without a word.
func TestEarlierRun(t *testing.T) {
	root, now := t.TempDir(), time.Date(2026, 12, 24, 0, 0, 0, 0, time.UTC)
	add := func(name string, day int, change func(*Run)) *Run {
		f, err := CreateRunDir(filepath.Join(root, name))
		require.NoError(t, err)
		run := recorded()
		run.ID, run.Complete, run.Started = name, true, now.AddDate(0, 0, day)
		change(run)
		require.NoError(t, f.WriteRun(run))
		return run
	}
	same := func(*Run) {}
	run := add("this", 0, same)
	add("later", 1, same)
	add(referenceRun, -1, same)
	for name, change := range map[string]func(*Run){
		"incomplete": func(r *Run) { r.Complete = false }, "newer schema": func(r *Run) { r.Schema++ },
		"busy": func(r *Run) { r.BackgroundCPU = 0.5 }, "another experiment": func(r *Run) { r.Experiment.Name += "2" },
		"more machines": func(r *Run) { r.Environment.Machines = 3 }, "another CPU": func(r *Run) { r.Environment.CPU += " II" },
		"longer":                func(r *Run) { r.Experiment.DurationS++ },
		"one after the other":   func(r *Run) { r.Experiment.Interleaved = !r.Experiment.Interleaved },
		"damaged, written anew": same,
	} {
		add(name, -1, change)
	}
	require.NoError(t, os.WriteFile(filepath.Join(root, "damaged, written anew", RunFile), []byte(`{"schema": 4, "complete"`), 0o600))
	assert.Nil(t, EarlierRun(filepath.Join(root, "this"), run))
	add("oldest", -5, same)
	add("old", -4, same)
	assert.Equal(t, "old", EarlierRun(filepath.Join(root, "this"), run).ID)
	add("another build", -6, func(r *Run) { r.Environment.Commit, r.Environment.Kernel = "def", "7" })
	assert.Equal(t, "another build", EarlierRun(filepath.Join(root, "this"), run).ID)
}
