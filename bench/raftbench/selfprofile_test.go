package raftbench

import (
	"bufio"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results/cpuprofile"
	"raftlab/internal/testutil"
)

const selfProfileExperiment = `
name: x
fixed: {topology: in-process, nodes: 1, keys: 50, clients: 1}
measure: {warmup: 0s, duration: 500ms, repetitions: 1}
`

func requireCPUProfile(t *testing.T, dir string) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, "cpu.pprof"))
	require.NoError(t, err)
	_, err = cpuprofile.Parse(data)
	require.NoError(t, err)
}

// With --profile cpu, the lab captures all profiles of its own process except that of the CPU.
func TestRunProfilesItself(t *testing.T) {
	testutil.SkipIfShort(t)
	file := experimentFile(t, selfProfileExperiment)
	retry(t, func(try *attempt) {
		out := newRunPath(t)
		dir := t.TempDir()
		output, err := raftbenchProcess(t, "run", file, "--out", out, "--profile", "cpu", "--profile-dir", dir).
			CombinedOutput()
		assert.Contains(t, string(output), "go tool pprof -http=: "+filepath.Join(dir, "cpu.pprof"))
		requireCPUProfile(t, dir)

		trials := readRun(t, out).Trials
		if assert.NoError(try, err, "%s", output) && assert.Len(try, trials, 1) {
			assert.Len(try, trials[0].Profiles, 3) // allocs, goroutine and heap
			assert.NotContains(try, trials[0].Warnings.String(), "cpu profile")
			assert.Contains(try, trials[0].NoLeaderProfile, "--profile cpu is profiling the same process")
		}
	})
}

func TestInterruptedRunWritesItsProfile(t *testing.T) {
	testutil.SkipIfShort(t)
	dir := t.TempDir()
	cmd := raftbenchProcess(t, "run", experimentFile(t, selfProfileExperiment), "--duration", "1h",
		"--out", newRunPath(t), "--profile", "cpu", "--profile-dir", dir)
	stderr, err := cmd.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	_, err = bufio.NewReader(stderr).ReadString('\n') // the conditions
	require.NoError(t, err)
	require.NoError(t, cmd.Process.Signal(syscall.SIGINT))
	_, _ = io.Copy(io.Discard, stderr)
	_ = cmd.Wait()
	assert.Equal(t, exitInterrupted, cmd.ProcessState.ExitCode())
	requireCPUProfile(t, dir)
}
