package main

import (
	"archive/zip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

// storedData describes the archives in testdata, which earlier builds wrote. They cover every format
// version that a release has written, so never regenerate them: add an archive for a new version instead.
// Each has the output of scan in backup.txt, and data directories of version 3 with the same keys. These
// hold a snapshot, and entries that follow it.
var storedData = []struct {
	build    string
	dirs     []string
	hasItems bool // scan.json has the output of scan -o json, with the versions and revisions
}{
	// The first commit with these directories. Its IDENTITY file has no lease promise.
	{build: "28267734", dirs: []string{"node"}},
	// fragment has entries of version 3 and a snapshot of version 1. paced also has entries of version 4,
	// and a snapshot of version 2.
	{build: "0.3.0", dirs: []string{"fragment", "paced"}},
	{build: "0.10.0", dirs: []string{"node"}, hasItems: true},
	// The last commit whose IDENTITY file does not record join. The node was started with that setting.
	{build: "254a5dea", dirs: []string{"node"}, hasItems: true},
	// Its IDENTITY file records join.
	{build: "a88f7394", dirs: []string{"node"}, hasItems: true},
}

// unpack returns a directory with the files that a build wrote.
func unpack(t *testing.T, build string) string {
	t.Helper()
	archive, err := zip.OpenReader("testdata/data-" + build + ".zip")
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, archive))
	require.NoError(t, archive.Close())
	return dir
}

func readText(t *testing.T, dir, name string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(dir, name))
	require.NoError(t, err)
	return string(content)
}

func TestStoredDataDirectoriesOpen(t *testing.T) {
	for _, stored := range storedData {
		for _, name := range stored.dirs {
			t.Run(stored.build+"/"+name, func(t *testing.T) {
				t.Parallel()
				dir := unpack(t, stored.build)
				s := startServe(t, "--data-dir", filepath.Join(dir, name))
				assert.Equal(t, readText(t, dir, "backup.txt"), s.do(t, "scan", ""))
				if stored.hasItems {
					assert.Equal(t, readText(t, dir, "scan.json"), s.do(t, "scan", "", "-o", "json"))
				}
				s.do(t, "put", "after", "the upgrade")
				s.stop()
				assert.Equal(t, exitOK, s.wait(t))
			})
		}
	}
}

// A directory that has not recorded its join cannot show that the list has ever led to its cluster of one.
func TestStoredSingleNodeWaitsWhileJoinIsDown(t *testing.T) {
	dir := unpack(t, "254a5dea")
	s := startServe(t, "--data-dir", filepath.Join(dir, "node"), "--join", "127.0.0.1:1")
	testutil.Eventually(t, "status gives the reason", func() bool {
		got := raftkv(t.Context(), "", "cluster", "status", "-o", "json", "--endpoints", s.ready.Addr)
		return strings.Contains(got.stdout, "no member of that cluster responds at join=127.0.0.1:1")
	})
	put := raftkv(t.Context(), "", "put", "k", "v", "--timeout", "200ms", "--endpoints", s.ready.Addr)
	assert.NotEqual(t, exitOK, put.code)
}

func TestStoredBackupsLoad(t *testing.T) {
	for _, stored := range storedData {
		backup := readText(t, unpack(t, stored.build), "backup.txt")
		loaded, scanned := loadIntoNewCluster(t, backup, "-")
		assert.Equal(t, exitOK, loaded.code, "%s: %+v", stored.build, loaded)
		assert.Equal(t, backup, scanned, stored.build)
	}
}
