package raftbench

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
)

// The tests in this file check the statistics against real measurements whose true result is known.
// They take minutes and need an idle machine, so each runs only if an environment variable is set.

// runsFromEnv returns the number of runs that an environment variable asks for. It skips the test
// if the variable is not set.
func runsFromEnv(t *testing.T, name string) int {
	t.Helper()
	value := os.Getenv(name)
	if value == "" {
		t.Skipf("this test takes minutes; set %s=20 to run it on an otherwise idle machine", name)
	}
	runs, err := strconv.Atoi(value)
	require.NoError(t, err, "%s must be a number of runs", name)
	require.Positive(t, runs, "%s must be a number of runs", name)
	return runs
}

// runBinary runs the raftbench binary and returns its output and exit code.
func runBinary(t *testing.T, args ...string) (stdout string, code int) {
	t.Helper()
	cmd := raftbenchProcess(t, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	require.NotNil(t, cmd.ProcessState, "raftbench did not start: %v", err)
	return string(out), cmd.ProcessState.ExitCode()
}

// TestAARepeated measures the false positive rate with repeated A/A comparisons. At a confidence
// level of 95%, one in 20 is expected to be significant. More than three in 20 has a probability of
// 1.6%.
func TestAARepeated(t *testing.T) {
	runs := runsFromEnv(t, "RAFTLAB_AA")
	file := experimentFile(t, `
name: aa
fixed: {keys: 1000}
vary: {clients: [16, 17]} # a single variant would be a plain load, which has no A/A control
baseline: {clients: 16}
measure: {warmup: 100ms, duration: 500ms, repetitions: 6, profile-duration: 0s}
`)
	falsePositives := 0
	verdicts := map[stats.Verdict]int{}
	for i := range runs {
		dir := newRunPath(t)
		stdout, code := runBinary(t, "run", file, "--out", dir)
		require.Equal(t, exitDone, code, stdout)
		run := readRun(t, dir)

		control := runtest.Summarize(run).Controls[0]
		ratio := control.Ratio
		require.Equal(t, results.RoleAA, run.Variant(control.Variant).Role)
		require.Equal(t, 0.95, ratio.Confidence)
		verdicts[control.Verdict]++
		if ratio.ExcludesOne() {
			falsePositives++
		}

		var throughputs []string
		for _, trial := range run.Trials {
			if trial.Variant == control.Variant || trial.Variant == control.Baseline {
				throughputs = append(throughputs, fmt.Sprintf("%s %.0f", trial.Variant, trial.OpsPerS))
			}
		}
		t.Logf("%2d: ratio %.4f [%.4f, %.4f], significant: %v; %s",
			i+1, ratio.Center, ratio.Lo, ratio.Hi, ratio.ExcludesOne(), strings.Join(throughputs, ", "))
	}
	t.Logf("%d of %d comparisons were significant; verdicts: %v", falsePositives, runs, verdicts)
	assert.LessOrEqual(t, falsePositives, max(1, 3*runs/20))
}

// TestSlowdownIsFound runs the regression gate on real builds of raftkv. A build that delays each
// response by 3% of its latency must fail it, and an identical build must pass.
//
// The limit is low for a shared machine. If the two trials of a repetition differ with a standard
// deviation of 5%, the default of 140 repetitions leaves about one gate in ten inconclusive for an
// identical build. The test therefore allows 340.
func TestSlowdownIsFound(t *testing.T) {
	runs := runsFromEnv(t, "RAFTLAB_DETECT")
	dir := t.TempDir()
	build := func(name string, flags ...string) string {
		path := filepath.Join(dir, name, "raftkv")
		args := slices.Concat([]string{"build", "-o", path}, flags, []string{"raftlab/cmd/raftkv"})
		out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return path
	}

	baseline := build("baseline")
	for name, tt := range map[string]struct {
		binary string
		want   int
	}{
		"slow": {binary: build("slow", "-tags", "slowdown"), want: exitRegression},
		"same": {binary: build("same"), want: exitDone},
	} {
		t.Run(name, func(t *testing.T) {
			for range runs {
				stdout, code := runBinary(t, "run", "quick",
					"--set", "op=put", "--set", "calls=unary", "--set", "clients=1",
					"--vary", "server-bin="+baseline+","+tt.binary, "--max-regression", "1.5%",
					"--repetitions", "340", "--out", newRunPath(t))
				assert.Equal(t, tt.want, code)
				t.Log(stdout)
			}
		})
	}
}
