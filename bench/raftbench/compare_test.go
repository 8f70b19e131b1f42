package raftbench

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/internal/testutil"
)

func TestCompareEqualRuns(t *testing.T) {
	for want, run := range testutil.OnlyIfShort(t, map[string]*results.Run{
		"target=etcd": runtest.Stores(),
		"downtime":    runtest.Failover(),
		"allocs/op":   runtest.Chunking(),
		"codec=proto": runtest.Settings(),
	}, "target=etcd") {
		t.Run(run.Experiment.Name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			runtest.Save(t, "a", run)
			runtest.Save(t, "b", run)
			code, stdout, stderr := raftbench(t.Context(), "compare", "a", "b")
			assert.Equal(t, exitDone, code, stderr)
			assert.Contains(t, stdout, want)
			assert.Contains(t, stdout, " 0%")
			assert.NotRegexp(t, "no counterpart|→", stdout)
		})
	}
}

func TestCompareRejects(t *testing.T) {
	t.Chdir(t.TempDir())
	runtest.Save(t, "chunking", runtest.Chunking())
	runtest.Save(t, "topologies", runtest.Topologies())

	for other, want := range map[string]string{
		"./chunking": "are the same run",
		"topologies": "have no variant in common",
		"missing":    `run "missing" not found`,
	} {
		code, stdout, stderr := raftbench(t.Context(), "compare", "chunking", other)
		assert.Equal(t, exitUsage, code, other)
		assert.Contains(t, unwrap(stderr), want)
		assert.Empty(t, stdout)
	}
}

// The warm-up that an experiment file sets is in no command line.
func TestCompareShowsOptionsOfTheExperiment(t *testing.T) {
	registerMapStore(t, nil)
	for _, warmup := range []string{"0s", "20ms"} {
		file := experimentFile(t, "name: x\nfixed: {target: map, op: put, clients: 1}\n"+
			"measure: {warmup: "+warmup+", duration: 50ms, repetitions: 1, profile-duration: 0s}\n")
		code, _, stderr := raftbench(t.Context(), "run", file, "--out", warmup)
		require.Equal(t, exitDone, code, stderr)
	}
	code, stdout, stderr := raftbench(t.Context(), "compare", "./0s", "./20ms")
	require.Equal(t, exitDone, code, stderr)
	assert.Regexp(t, `warmup +0s +20ms`, stdout)
}

// A nightly job keeps a run, and compares the next one with it.
func TestCompareIsAGate(t *testing.T) {
	t.Chdir(t.TempDir())
	night := func(name string, factor float64, cores string) {
		run := runtest.OneLoad(runtest.Scaled(factor, runtest.Quiet))
		run.Variants[0].Config = map[string]string{"topology": "simulated", "cores": cores}
		runtest.Save(t, name, run)
	}
	night("monday", 1, "0")
	night("same", 1, "0")
	night("slower", 0.67, "0")
	night("on-cpu", 0.67, "2")

	const withoutCPU = "the time spent on links, disks and timers"
	for _, tt := range []struct {
		b, want string
		code    int
	}{
		{b: "same", want: "PASSED: a loss of more than 10% in " + withoutCPU + " is ruled out", code: exitDone},
		{b: "slower", want: "REGRESSION: side=B lowers throughput by 33%", code: study.ExitRegression},
		{b: "on-cpu", want: "INCONCLUSIVE: not comparable: these runs depend on the speed", code: study.ExitInconclusive},
	} {
		for _, format := range []string{"text", "markdown", "html", "json", "csv"} {
			code, stdout, stderr := raftbench(t.Context(), "compare", "monday", tt.b, "--max-regression", "10%",
				"--format", format)
			assert.Equal(t, tt.code, code, "%s as %s: %s", tt.b, format, stderr)
			assert.Equal(t, tt.b != "on-cpu", strings.Contains(unwrap(stdout), withoutCPU), "%s as %s", tt.b, format)
			if format != "csv" {
				assert.Contains(t, strings.ReplaceAll(unwrap(stdout), "`", ""), tt.want, format)
			}
		}
		code, _, stderr := raftbench(t.Context(), "compare", "monday", tt.b)
		assert.Equal(t, exitDone, code, "without a limit: %s", stderr)
	}

	out := filepath.Join(t.TempDir(), "changes")
	code, _, stderr := raftbench(t.Context(), "compare", "monday", "slower", "--max-regression", "10%", "--out", out)
	assert.Equal(t, study.ExitRegression, code, stderr)
	markdown, err := os.ReadFile(filepath.Join(out, page.MarkdownFile))
	require.NoError(t, err)
	assert.Regexp(t, `(?s)\(charts/variants.svg\).*\| B .* -33% .*regression`, string(markdown))
	assert.FileExists(t, filepath.Join(out, "charts", "variants.svg"))

	code, _, _ = raftbench(t.Context(), "compare", "monday", "same", "--out", "monday")
	assert.Equal(t, exitUsage, code, "it must not overwrite the report of a run")
}
