package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/runtest"
)

const (
	pageOfTwoRuns  = `{{(run "first").Dir}} {{(run "second").Dir}}`
	rowsOfFirstRun = `{{$run := run "first"}}{{$memory := $run.Row "storage=memory" "In memory"}}` +
		`{{$wal := $run.Row "storage=wal" "With a WAL"}}`
)

func readFile(t *testing.T, elements ...string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(elements...))
	require.NoError(t, err)
	return string(content)
}

// writeRuns makes two copies of the reference run, and replaces a text in the second.
func writeRuns(t *testing.T, from, to string) string {
	t.Helper()
	run := readFile(t, "../../../../profiles/reference/run.json")
	changed := regexp.MustCompile(from).ReplaceAllString(run, to)
	dir := t.TempDir()
	for name, content := range map[string]string{"first": run, "second": changed} {
		require.NoError(t, os.Mkdir(filepath.Join(dir, name), 0o750))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name, "run.json"), []byte(content), 0o600))
	}
	return dir
}

func TestWritePage(t *testing.T) {
	runs, out := writeRuns(t, "^$", ""), t.TempDir()
	_, err := writePage(runs, out, rowsOfFirstRun+`{{$wal.Lower}} {{$wal.Than}}
{{exhibit "wal" "The cost" $memory $wal}}`)
	require.NoError(t, err)

	r, err := all.Load(filepath.Join(runs, "first"))
	require.NoError(t, err)
	loss := r.Answer.Results[0].Comparisons()[0]
	change, interval := phrase.ChangeCells(&loss)
	text := readFile(t, out, "results.md")
	assert.Regexp(t, "^"+strings.TrimPrefix(change, "-")+" lower than\n", text)
	assert.Regexp(t, `\n\| In memory \| [\d.]+k \| baseline \|\n\| With a WAL \| [\d.]+k \| `+
		regexp.QuoteMeta(change+" "+interval), text)
	assert.Contains(t, text, "![The cost](images/results-wal.svg)")
	assert.Contains(t, text, "\n`bin/raftbench run storage ")
	assert.Contains(t, readFile(t, out, "images", "results-wal.svg"), ">With a WAL<")
}

func TestTextMustAgreeWithItsRun(t *testing.T) {
	runs := writeRuns(t, "^$", "")
	for text, want := range map[string]string{
		`{{$wal.Higher}}`:                      `first: "With a WAL" is not significantly higher`,
		`{{$memory.Lower}}`:                    "is not significantly lower",
		`{{$wal.Within}}`:                      "is not equivalent",
		`{{$wal.Fails}}`:                       "is not stopped by a limit",
		`{{$wal.NoDowntime}}`:                  "is not without downtime",
		`{{$wal.Figure "downtime-ns"}}`:        "is not measured by downtime-ns",
		`{{claim "it is so" (below 2 1.5 1)}}`: "it is so",
		`{{$run.Row "clients=16" ""}}`:         "has 2 variants",
		`{{$run.Row "clients=17" ""}}`:         "has 0 variants",
		`{{exhibit "a" "A" $wal}}`:             `lacks the baseline of "With a WAL"`,

		`{{exhibit "a" "A" $memory $wal $wal $wal $wal $wal $wal}}`: "has 7 rows, but the limit is 6",
	} {
		out := t.TempDir()
		_, err := writePage(runs, out, rowsOfFirstRun+text)
		require.ErrorContains(t, err, want, text)
		assert.NoFileExists(t, filepath.Join(out, "results.md"))
	}
}

// writeRafthttp saves an output of the Go benchmark, in which our transport has lost some rounds of one load.
func writeRafthttp(t *testing.T, dir, commit string) {
	t.Helper()
	output := "commit: " + commit + `
BenchmarkRafthttp/size=256B/in-flight=1-2   45  9000 entries/s  1.1 ratio  0.9 ratio-p25  1.2 ratio-p75
BenchmarkRafthttp/size=1MiB/in-flight=8-2   45  1500 entries/s  1.6 ratio  1.5 ratio-p25  1.7 ratio-p75
PASS
`
	require.NoError(t, os.WriteFile(filepath.Join(dir, "rafthttp.txt"), []byte(output), 0o600))
}

func TestRafthttp(t *testing.T) {
	const text = rowsOfFirstRun + `{{with rafthttp "A"}}{{.Lowest}} {{.Highest}} {{.IsAhead}} {{.Exhibit}}{{end}}`
	runs := writeRuns(t, "^$", "")
	writeRafthttp(t, runs, "0123456789ab")
	_, err := render(runs, text)
	require.ErrorContains(t, err, "measured commit 0123456789ab")

	partial := strings.Replace(readFile(t, runs, "rafthttp.txt"), "PASS", "FAIL", 1)
	require.NoError(t, os.WriteFile(filepath.Join(runs, "rafthttp.txt"), []byte(partial), 0o600))
	_, err = render(runs, text)
	require.ErrorContains(t, err, "did not pass")

	r, err := all.Load(filepath.Join(runs, "first"))
	require.NoError(t, err)
	writeRafthttp(t, runs, r.Run.Environment.Commit)
	d, err := render(runs, text)
	require.NoError(t, err)
	assert.Regexp(t, "^1.1x 1.6x false ", d.text.String())
	assert.Contains(t, d.text.String(), "| 1MiB, 8 in flight | 1.5k | 1.6x |\n")
	assert.Contains(t, d.text.String(), "-benchtime 45x`")
}

func TestRunsMustBelongTogether(t *testing.T) {
	for _, tt := range []struct{ name, from, to, want string }{
		{"other commit", `"commit": "\w+"`, `"commit": "0123456789ab"`, "measured commit 0123456789ab"},
		{"other machine", `"cores": \d+`, `"cores": 999`, "was measured on"},
		{"dirty build", `"dirty": "false"`, `"dirty": "true"`, "uncommitted changes"},
		{"incomplete run", `"complete": true`, `"complete": false`, "incomplete"},
		{"beyond its link", `"link-bandwidth": "0"`, `"link-bandwidth": "1KB/s"`, "but the limit is 101%"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			out := t.TempDir()
			_, err := writePage(writeRuns(t, tt.from, tt.to), out, pageOfTwoRuns)
			require.ErrorContains(t, err, tt.want)
			files, err := os.ReadDir(out)
			require.NoError(t, err)
			assert.Empty(t, files)
		})
	}
}

func TestBandwidthShare(t *testing.T) {
	for settings, want := range map[string]float64{
		"op=put":                                        0,
		"link-bandwidth=50MB/s":                         1.02,
		"nic-bandwidth=200MB/s nodes=5":                 1.02,
		"disk-bandwidth=100MB/s storage=wal":            0.51,
		"link-bandwidth=50MB/s op=get":                  0,
		"link-bandwidth=50MB/s op=mixed read-ratio=0.5": 0.51,
		"link-bandwidth=50MB/s value-compressibility=0.5 compression=none": 1.02,
		"link-bandwidth=50MB/s value-compressibility=0.5 compression=zstd": 0.51,
		"link-bandwidth=100MB/s link-delay=50ms tcp-buffer=16MiB":          0.51,
		"link-bandwidth=100MB/s link-delay=50ms link-loss=0.01":            0.51,
	} {
		config := map[string]string{}
		for field := range strings.FieldsSeq(settings) {
			name, value, _ := strings.Cut(field, "=")
			config[name] = value
		}
		share, err := bandwidthShare(config, 51e6)
		require.NoError(t, err)
		assert.InDelta(t, want, share, 1e-6, settings)
	}
}

func analyze(run *results.Run) *report.Report {
	r := &report.Report{Run: runtest.Planned(run)}
	all.Analyze(r)
	return r
}

func TestStoresAreListedWithoutRaftkv(t *testing.T) {
	env := results.Environment{Commit: "abc1234", ServerInfo: "nats v2, abc1234 go1.26, etcd 3.7"}
	assert.Equal(t, "etcd 3.7, nats v2", storesOf(&report.Report{Run: &results.Run{Environment: env}}))
}

// A run is disturbed by the circumstances of its trials, and never by its A/A control.
func TestDisturbedRuns(t *testing.T) {
	busy, incomplete := runtest.Quick(), runtest.Quick()
	busy.BackgroundCPU = 0.2
	incomplete.TrialsOf(incomplete.MeasuredVariants()[0].ID, results.TrialMeasured)[0].Outcome = results.OutcomeLate
	unlucky := runtest.Quick()
	control := unlucky.Variants[0]
	control.ID, control.Role = "control", results.RoleAA
	unlucky.Design.GroupOf("v01").Control = &results.Control{Variant: control.ID, Original: "v01"}
	unlucky.Variants = append(unlucky.Variants, control)
	for _, trial := range unlucky.TrialsOf("v01", results.TrialMeasured) {
		slower := *trial
		slower.Variant, slower.OpsPerS = control.ID, trial.OpsPerS/2
		unlucky.Trials = append(unlucky.Trials, slower)
	}
	require.True(t, analyze(unlucky).Summary.Controls[0].Significant())

	var set runSet
	for i, run := range []*results.Run{busy, incomplete, unlucky} {
		r := analyze(run)
		r.Dir = []string{"busy", "incomplete", "unlucky"}[i]
		set.reports = append(set.reports, r)
	}
	assert.Equal(t, []string{
		"busy lost 20% of the CPU time to other programs or virtual machines",
		"incomplete has fewer valid trials than planned",
	}, set.disturbed())
}
