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
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/runtest"
)

const pageOfTwoRuns = `{{run "first" | report}}

{{run "second" | report}}`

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
	runs := writeRuns(t, "^$", "")
	out := t.TempDir()
	_, err := writePage(runs, out, pageOfTwoRuns)
	require.NoError(t, err)

	text := readFile(t, out, "results.md")
	ordinary := t.TempDir()
	r, err := all.Load(filepath.Join(runs, "first"))
	require.NoError(t, err)
	require.NoError(t, page.SaveMarkdown(ordinary, page.Markdown(r)))
	for line := range strings.Lines(readFile(t, ordinary, page.MarkdownFile)) {
		if !strings.HasPrefix(line, "#") {
			assert.Contains(t, text, strings.Replace(strings.TrimSpace(line), "charts/variants", "images/results-first", 1))
		}
	}
	assert.NotRegexp(t, `(?m)^##? `, text, "the template has the titles")
	assert.Contains(t, text, "`bin/raftbench run storage ")
	for _, image := range []string{"results-first.svg", "results-second.svg"} {
		assert.Equal(t, readFile(t, ordinary, "charts", "variants.svg"), readFile(t, out, "images", image))
	}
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
