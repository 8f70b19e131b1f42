package raftbench

import (
	"archive/zip"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
)

// unpackOldRuns returns a directory of short runs that a release recorded. Each has run.json
// without the details of its machine, and the metrics and verdicts from that release's results.json.
func unpackOldRuns(t *testing.T, release string) string {
	t.Helper()
	archive, err := zip.OpenReader("testdata/runs-" + release + ".zip")
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, archive))
	require.NoError(t, archive.Close())
	return dir
}

// reportOf returns the report of a run in the given format.
func reportOf(t *testing.T, dir, format string) string {
	t.Helper()
	code, stdout, stderr := raftbench(t.Context(), "report", dir, "--format", format)
	require.Equal(t, exitDone, code, stderr)
	return stdout
}

// changedFields matches the paths in results.json that have changed on purpose since release 0.2.0,
// as the changelog describes. A warning keeps its text.
var changedFields = regexp.MustCompile(
	`^\.(schema|warnings\[\d+]\.(kind|name|message)|variants\[\d+]\.metrics\.fast-path-fraction)$`)

// tailFields matches the percentiles that some of these short runs have too few samples for.
var tailFields = regexp.MustCompile(`\.metrics\..*p9[\d.]+(-latency-ns)?$`)

// assertJSONSubset checks that a decoded JSON value has all the fields of want, with the same values.
// It ignores changedFields, and allows tailFields to be missing.
func assertJSONSubset(t *testing.T, want, got any, path string) {
	t.Helper()
	if changedFields.MatchString(path) || got == nil && tailFields.MatchString(path) {
		return
	}
	switch want := want.(type) {
	case map[string]any:
		fields, _ := got.(map[string]any)
		for name, value := range want {
			assertJSONSubset(t, value, fields[name], path+"."+name)
		}
	case []any:
		elements, _ := got.([]any)
		require.Len(t, elements, len(want), path)
		for i, value := range want {
			assertJSONSubset(t, value, elements[i], fmt.Sprintf("%s[%d]", path, i))
		}
	case float64:
		assert.InDelta(t, want, got, 1e-9*math.Abs(want), path) // rounding differs between architectures
	default:
		assert.Equal(t, want, got, path)
	}
}

// soleVariant matches what the old releases called the only variant in the name of a trial.
var soleVariant = regexp.MustCompile(`default((/arm=aa)?, repetition)`)

// assertSameResults checks that an old run has the metrics and verdicts that its release found.
func assertSameResults(t *testing.T, dir string) {
	t.Helper()
	recorded, err := os.ReadFile(filepath.Join(dir, "results.json"))
	require.NoError(t, err)
	recorded = soleVariant.ReplaceAll(recorded, []byte("raftkv$1"))
	var want, got any
	require.NoError(t, json.Unmarshal(recorded, &want))
	require.NoError(t, json.Unmarshal([]byte(reportOf(t, dir, "json")), &got))
	assertJSONSubset(t, want, got, "")
}

// The runs of release 0.1.0 keep their metrics and verdicts, and their reports claim nothing that the
// release did not record.
func TestReportOfOldRuns(t *testing.T) {
	root := unpackOldRuns(t, "0.1.0")
	for _, name := range []string{"etcd", "failover", "gate", "ranking", "slo", "tune"} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(root, name)
			assertSameResults(t, dir)

			for _, format := range []string{"text", "markdown", "html", "json"} {
				text := unwrap(reportOf(t, dir, format))
				for _, claim := range []string{"failure-detector", "inflight-read-rounds", " s under load", "with warm-up"} {
					assert.NotContains(t, text, claim, format)
				}
			}
		})
	}
}

// Release 0.1.0 did not record how long a warm-up took, so no longer one can be derived from it.
func TestReportOfOldRunSuggestsNoWarmup(t *testing.T) {
	dir := filepath.Join(unpackOldRuns(t, "0.1.0"), "etcd")
	run, err := results.ReadRun(dir)
	require.NoError(t, err)
	run.Variants[0].WarmupIncomplete = true
	data, err := json.Marshal(run)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, results.RunFile), data, 0o600))

	text := unwrap(reportOf(t, dir, "text"))
	assert.Contains(t, text, "use a longer --warmup")
	assert.NotContains(t, text, "Run longer trials")
}

// The ceilings in a run of release 0.2.0 are left out, although plain TCP beat the variants there.
func TestReportOfOldRunOmitsCeilings(t *testing.T) {
	dir := filepath.Join(unpackOldRuns(t, "0.2.0"), "ceilings")
	assertSameResults(t, dir)
	for format := range reportWriters {
		text := unwrap(reportOf(t, dir, format))
		assert.Regexp(t, "Keep `?grpc-server=inline", text, format)
		assert.NotRegexp(t, `target=(echo|tcp)`, text, format)
	}
}

// Removed targets that a run of release 0.2.0 asked for are shown like other stores, and are not
// recommended.
func TestReportOfOldRunWithRemovedTargets(t *testing.T) {
	dir := filepath.Join(unpackOldRuns(t, "0.2.0"), "targets")
	assertSameResults(t, dir)
	for format := range reportWriters {
		assert.Regexp(t, `direct 4.61x .* tcp 2.02x .* echo 1.05x`, unwrap(reportOf(t, dir, format)), format)
	}
	assert.NotContains(t, reportOf(t, dir, "text"), "Use target=")
}
