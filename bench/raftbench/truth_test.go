package raftbench

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// blocksOf reads how much an opt-in test shall do; it skips the test without.
func blocksOf(t *testing.T, name, what string) int {
	t.Helper()
	value := os.Getenv(name)
	if value == "" {
		t.Skipf("%s; set %s=20 to run it, with nothing else on the machine", what, name)
	}
	n, err := strconv.Atoi(value)
	require.NoError(t, err, "%s=%s is not a number of repetitions", name, value)
	require.GreaterOrEqual(t, n, 1, "%s=%s is not a number of repetitions", name, value)
	return n
}

// builtRaftbench runs the built program and returns its output and exit code.
func builtRaftbench(t *testing.T, args ...string) (stdout string, code int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "raftbench"), args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil && cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// TestAARepeated measures the same thing twice, again and again: the 95 % interval
// of the ratio may exclude 1 in one of twenty. More than three of twenty happens by
// chance in 1.6 %.
func TestAARepeated(t *testing.T) {
	repetitions := blocksOf(t, "RAFTLAB_AA", "it measures for minutes")
	file := experimentFile(t, "name: aa\nceiling: none\nfixed: {topology: processes, keys: 1000}\nvary: {clients: [16]}\n"+
		"baseline: {clients: 16}\nmeasure: {warmup: 100ms, duration: 500ms, repetitions: 6, profile-duration: 0s}\n")
	excluded, verdicts := 0, map[stats.Verdict]int{}
	for i := range repetitions {
		dir := filepath.Join(t.TempDir(), "run")
		out, code := builtRaftbench(t, "run", file, "--out", dir)
		require.Equal(t, exitDone, code, out)
		run, err := results.ReadRun(dir)
		require.NoError(t, err)
		aa := analysis.Summarize(run).Variants[1]
		require.EqualValues(t, results.RoleAA, aa.Variant.Role, "the A/A arm is %+v", aa)
		require.Equal(t, 0.95, aa.Ratio.Confidence, "the A/A arm is %+v", aa)
		verdicts[aa.Verdict]++
		outside := aa.Ratio.Lo > 1 || aa.Ratio.Hi < 1
		if outside {
			excluded++
		}
		var figures []string
		for _, trial := range run.Trials {
			figures = append(figures, fmt.Sprintf("%s %.0f", trial.Variant, trial.OpsPerS))
		}
		t.Logf("%2d: ratio %.4f (%.4f to %.4f), excludes 1: %v; %s", i+1, aa.Ratio.Center, aa.Ratio.Lo, aa.Ratio.Hi, outside, strings.Join(figures, ", "))
	}
	t.Logf("%d of %d intervals exclude 1; verdicts %v", excluded, repetitions, verdicts)
	most := max(1, 3*repetitions/20)
	assert.LessOrEqual(t, excluded, most, "%d of %d intervals exclude 1, at most %d may", excluded, repetitions, most)
}

// TestSlowdownIsFound runs the regression gate on builds of raftkv. A build with operations that take
// 3 % longer is a regression; the same build is not.
func TestSlowdownIsFound(t *testing.T) {
	repetitions := blocksOf(t, "RAFTLAB_DETECT", "it measures for minutes")
	dir := t.TempDir()
	build := func(name string, flags ...string) string {
		path := filepath.Join(dir, name, "raftkv")
		args := append(append([]string{"build", "-o", path}, flags...), "raftlab/cmd/raftkv")
		out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput()
		require.NoError(t, err, "%v\n%s", err, out)
		return path
	}
	plain := build("plain")
	for name, c := range map[string]struct {
		bin  string
		code int
	}{
		"slow": {build("slow", "-tags", "slowdown"), exitMissed},
		"same": {build("same"), exitDone},
	} {
		t.Run(name, func(t *testing.T) {
			for range repetitions {
				out, code := builtRaftbench(t, "run", "quick", "--set", "op=put", "--set", "calls=unary", "--set", "clients=1", "--set", "grpc-server=grpc-go", "--vary", "server-bin="+plain+","+c.bin,
					"--max-regression", "1.5%", "--out", filepath.Join(t.TempDir(), "run"))
				assert.Equal(t, c.code, code, "exit %d", code)
				t.Log(out)
			}
		})
	}
}
