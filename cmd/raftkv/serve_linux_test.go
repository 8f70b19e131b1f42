package main

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

// A node's counters would look the same with node.Options.UnsafeNoFsync, so this test asks the kernel.
func TestServeAcknowledgesOnlyAfterARealFsync(t *testing.T) {
	dir := t.TempDir()
	s := startServe(t, "--data-dir", dir)
	exitCode := func(args ...string) int {
		return raftkv(testutil.Context(t), "", append(args, "--endpoints", s.ready.Addr)...).code
	}
	require.Equal(t, exitOK, exitCode("cluster", "init"))
	require.Equal(t, exitOK, exitCode("put", "key", "durable"))

	testutil.BreakFsyncs(t, dir)
	require.NotEqual(t, exitOK, exitCode("put", "key", "lost"))
	assert.NotEqual(t, exitOK, s.wait(t))
	assert.Contains(t, s.stderr.String(), syscall.EINVAL.Error())
}
