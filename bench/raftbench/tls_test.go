package raftbench

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/testsupport/clustertest"
	"raftlab/transport/auth"
)

// issueClient returns the files of a client that ca has certified.
func issueClient(t *testing.T, ca *auth.CA) auth.Files {
	t.Helper()
	files, err := ca.Issue(auth.Identity{Name: "client"}, nil, 365*24*time.Hour)
	require.NoError(t, err)
	return files
}

// startTLSCluster starts a raftkv node that requires mutual TLS.
func startTLSCluster(t *testing.T) (address string, client auth.Files) {
	t.Helper()
	root := t.TempDir()
	c := clustertest.Start(t, cluster.Config{Nodes: 1, TLS: cluster.TLSOn, DataRoot: root})
	paths, err := filepath.Glob(filepath.Join(root, "*", "ca.crt"))
	require.NoError(t, err)
	require.Len(t, paths, 1)
	ca, err := auth.OpenCA(filepath.Dir(paths[0]))
	require.NoError(t, err)
	return c.Endpoints()[0], issueClient(t, ca)
}

func TestTLSFlags(t *testing.T) {
	file := experimentFile(t, "name: x\nfixed: {op: put, clients: 2, keys: 20}\n"+
		"measure: {warmup: 0s, duration: 200ms, repetitions: 1}\n")
	address, client := startTLSCluster(t)
	flags := []string{"--tls-ca", client.CA, "--tls-cert", client.Cert, "--tls-key", client.Key}
	retry(t, func(try *attempt) { // a busy machine may complete no operation in so short a trial
		dir := newRunPath(t)
		run := []string{"run", file, "--endpoints", address, "--out", dir, "--no-profiles"}
		code, _, stderr := raftbench(t.Context(), slices.Concat(run, flags)...)
		if assert.Equal(try, exitDone, code, stderr) {
			assert.Subset(t, readRun(t, dir).Request.Words(), flags)
		}
	})
}

func TestTLSFlagsRequireEndpoints(t *testing.T) {
	for _, flag := range []string{"--tls-ca", "--tls-cert", "--tls-key"} {
		code, _, stderr := raftbench(t.Context(), "run", flag, "secret")
		assert.Equal(t, exitUsage, code, flag)
		assert.Contains(t, stderr, flag+" has no effect without --endpoints")
		assert.NotContains(t, stderr, "secret")
	}
}
