package main

import (
	"archive/zip"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/clienttest"
	"raftlab/internal/testutil"
)

// unpackReleasedData returns a directory with files that raftkv 0.3.0 wrote, and the backup among
// them. They cover every format version that a release has written, so never regenerate them: add
// an archive for a new version instead.
//
//	fragment/   a data directory with entries of version 3 and a snapshot of version 1, which are
//	            the formats of the earlier releases too
//	paced/      a data directory that also has entries of version 4, and a snapshot of version 2
//	backup.txt  the output of scan, which was the same for both
func unpackReleasedData(t *testing.T) (dir, backup string) {
	t.Helper()
	archive, err := zip.OpenReader("testdata/data-0.3.0.zip")
	require.NoError(t, err)
	dir = t.TempDir()
	require.NoError(t, os.CopyFS(dir, archive))
	require.NoError(t, archive.Close())
	content, err := os.ReadFile(filepath.Join(dir, "backup.txt"))
	require.NoError(t, err)
	return dir, string(content)
}

func TestReleasedDataDirectoriesOpen(t *testing.T) {
	dir, backup := unpackReleasedData(t)
	for _, name := range []string{"fragment", "paced"} {
		t.Run(name, func(t *testing.T) {
			s := startServe(t, "--storage", "wal", "--data-dir", filepath.Join(dir, name))
			got := raftkv(testutil.Context(t), "", "scan", "", "--endpoints", s.ready.Addr, "--timeout", "1m")
			assert.Equal(t, outcome{code: exitOK, stdout: backup}, got)
			s.stop()
			assert.Equal(t, exitOK, s.wait(t))
		})
	}
}

func TestReleasedBackupLoads(t *testing.T) {
	_, backup := unpackReleasedData(t)
	address := clienttest.Start(t, 1).Addresses()[0]
	loaded := raftkv(t.Context(), backup, "load", "-", "--endpoints", address)
	require.Equal(t, outcome{code: exitOK, stdout: "keys loaded: 4\n"}, loaded)
	assert.Equal(t, backup, raftkv(t.Context(), "", "scan", "", "--endpoints", address).stdout)
}
