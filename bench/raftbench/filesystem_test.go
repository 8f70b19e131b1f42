package raftbench

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/lab/generator"
	"raftlab/bench/internal/results/rundir"
)

func TestRunOnTmpfsSaysSo(t *testing.T) {
	if generator.FileSystem("/dev/shm") != "tmpfs" {
		t.Skip("this machine has no tmpfs at /dev/shm")
	}
	dir, err := os.MkdirTemp("/dev/shm", "raftlab-test-") //nolint:usetesting // it must be on that file system
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, os.RemoveAll(dir)) })

	out := filepath.Join(dir, "run")
	code, stdout, stderr := raftbench(t.Context(), "run", "--topology=in-process", "--nodes=1", "--storage=wal", "-c", "1",
		"--keys=1", "--warmup=0", "-d", "200ms", "--no-profiles", "--out", out)
	require.Zero(t, code, stderr)
	assert.Contains(t, unwrap(stdout), "WAL on tmpfs")
	run, err := rundir.Read(out)
	require.NoError(t, err)
	assert.Equal(t, "tmpfs", run.Environment.FileSystem)
}
