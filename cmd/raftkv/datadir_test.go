package main

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
	"raftlab/kv/node"
)

func listCurrentDir(t *testing.T) []string {
	t.Helper()
	names, err := filepath.Glob("*")
	require.NoError(t, err)
	return names
}

// do runs a client command that must succeed, and returns its output.
func (s *serving) do(t *testing.T, args ...string) string {
	t.Helper()
	got := raftkv(t.Context(), "", append(args, "--endpoints", s.ready.Addr, "--timeout", "1m")...)
	require.Equal(t, exitOK, got.code, "%q: %+v", args, got)
	return got.stdout
}

func TestServeKeepsItsDataByDefault(t *testing.T) {
	for _, test := range []struct{ name, flags, dir string }{
		{name: "ID", flags: "--id 7 --addr 127.0.0.1:0", dir: "node-7.raftkv"},
		{name: "only a directory", flags: "--id 7 --addr 127.0.0.1:0 --data-dir chosen", dir: "chosen"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			flags := strings.Fields(test.flags + " --tick 10ms")
			first := runServe(t, flags...)
			first.do(t, "cluster", "init")
			first.do(t, "put", "greeting", "hello")
			first.stop()
			require.Equal(t, exitOK, first.wait(t))
			assert.Regexp(t, `created an empty data directory.* data_dir=/\S*`+test.dir, first.stderr.String())
			assert.NotContains(t, first.stderr.String(), "recovered")

			second := runServe(t, flags...)
			assert.Equal(t, "hello", second.do(t, "get", "greeting"))
			assert.Equal(t, []string{test.dir}, listCurrentDir(t))
			info, err := os.Stat(test.dir)
			require.NoError(t, err)
			assert.Equal(t, os.FileMode(0o700), info.Mode().Perm())
			second.stop()
			require.Equal(t, exitOK, second.wait(t))
			assert.Regexp(t, `recovered.* data_dir=/\S*`+test.dir, second.stderr.String())
		})
	}
}

func TestServeExitsIfJoinLeadsToAnotherCluster(t *testing.T) {
	clusterID := regexp.MustCompile(`[0-9a-f]{16}`)
	dir := t.TempDir()
	first := startServe(t, "--data-dir", dir)
	own := clusterID.FindString(first.do(t, "cluster", "init"))
	first.stop()
	require.Equal(t, exitOK, first.wait(t))
	other := startServe(t)
	foreign := clusterID.FindString(other.do(t, "cluster", "init"))

	// serve does not wait for its ready line, so that must not go to a buffer.
	var stderr strings.Builder
	args := []string{"serve", "--addr", "127.0.0.1:0", "--data-dir", dir, "--join", other.ready.Addr}
	assert.Equal(t, exitFailure, run(testutil.Context(t), args, strings.NewReader(""), io.Discard, &stderr))
	assert.Contains(t, stderr.String(),
		"raftkv: the data directory "+dir+" belongs to cluster "+own+", but join leads to cluster "+foreign)
}

// The node waits for no other node, so it is not ready, and status says where it has looked for its data.
func TestNodeInTheWrongDirectoryIsNotReady(t *testing.T) {
	first := startServe(t)
	second := startServe(t, "--id", "2")
	first.do(t, "cluster", "init")
	first.do(t, "cluster", "add-learner", "--id", "2", "--addr", second.ready.Addr)
	second.stop()
	require.Equal(t, exitOK, second.wait(t))

	dir := t.TempDir()
	lost := startServe(t, "--id", "3", "--join", "127.0.0.1:1", "--peer-addr", second.ready.PeerAddr, "--data-dir", dir)
	reason := "the data directory " + dir + " is empty, but the members of cluster "
	testutil.Eventually(t, "status gives the reason", func() bool {
		return strings.Contains(raftkv(t.Context(), "", "cluster", "status", "--endpoints", lost.ready.Addr).stdout, reason)
	})
	got := raftkv(t.Context(), "", "cluster", "ready", "--endpoints", lost.ready.Addr)
	assert.Equal(t, exitFailure, got.code)
	assert.Contains(t, got.stderr, reason)
}

func TestNodeWithoutAnIDFindsItAgain(t *testing.T) {
	t.Chdir(t.TempDir())
	flags := []string{"--addr", "127.0.0.1:0", "--join", startServe(t).ready.Addr}
	first := runServe(t, flags...)
	first.stop()
	require.Equal(t, exitOK, first.wait(t))
	assert.Equal(t, first.ready.ID, runServe(t, flags...).ready.ID)
	assert.Equal(t, []string{"node-127.0.0.1-0.raftkv"}, listCurrentDir(t))
}

func TestNodesShareTheCurrentDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	runServe(t, "--id", "1", "--addr", "127.0.0.1:0")
	runServe(t, "--id", "2", "--addr", "127.0.0.1:0")
	runServe(t, "--id", "3", "--addr", "127.0.0.1:0", "--storage", "memory")
	assert.Equal(t, []string{"node-1.raftkv", "node-2.raftkv"}, listCurrentDir(t))

	twin := raftkv(t.Context(), "", "serve", "--id", "1", "--addr", "127.0.0.1:0")
	assert.Equal(t, exitFailure, twin.code)
	assert.Contains(t, twin.stderr, "node-1.raftkv is locked by another process")
}

// A node never falls back to memory. Permissions would not stop root, so a file is in the way.
func TestServeFailsWithoutItsDefaultDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("node-1.raftkv", nil, 0o600))
	got := raftkv(t.Context(), "", "serve", "--id", "1", "--addr", "127.0.0.1:0")
	assert.Equal(t, exitFailure, got.code)
	assert.Regexp(t, `data-dir: .*node-1.raftkv.*choose another directory`, got.stderr)
}

func TestDefaultDataDirOfAnIPv6Address(t *testing.T) {
	assert.Equal(t, "node-fd00--1-21001.raftkv", defaultDataDir(node.Config{Addr: "[fd00::1]:21001"}))
}
