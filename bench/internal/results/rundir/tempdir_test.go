package rundir

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

// newTempDir creates a run at path, with a temporary directory that is in use.
func newTempDir(t *testing.T, path string) *TempDir {
	t.Helper()
	run := writeRun(t, path, sampleRun())
	defer run.Close()
	d, err := run.CreateTempDir()
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, d.Remove()) })
	require.NoError(t, os.WriteFile(filepath.Join(d.Path, "wal"), nil, 0o600))
	return d
}

// abandon does to a directory what the exit of its process does.
func abandon(t *testing.T, d *TempDir) {
	t.Helper()
	require.NoError(t, d.owner.Close())
}

func startNextRun(t *testing.T, root string) {
	t.Helper()
	next, err := Create(filepath.Join(root, "next"))
	require.NoError(t, err)
	next.Close()
}

func TestNextRunRemovesDataOfKilledRuns(t *testing.T) {
	root := filepath.Join(t.TempDir(), "runs [1]")
	require.NoError(t, CreateOverview(filepath.Join(root, "overview")))
	running := newTempDir(t, filepath.Join(root, "running"))
	killed := []*TempDir{newTempDir(t, filepath.Join(root, "killed"))}
	for _, part := range []string{"throughput", "chunk-size", "batching"} {
		killed = append(killed, newTempDir(t, filepath.Join(root, "overview", part)))
	}
	for _, d := range killed {
		abandon(t, d)
	}

	startNextRun(t, root)
	assert.FileExists(t, filepath.Join(running.Path, "wal"))
	for _, d := range killed {
		assert.NoDirExists(t, filepath.Dir(d.Path))
	}
}

func TestNextRunKeepsUserFiles(t *testing.T) {
	root := t.TempDir()
	run := filepath.Join(root, "killed")
	d := newTempDir(t, run)
	abandon(t, d)
	require.NoError(t, os.CopyFS(filepath.Join(run, "raftlab-data-copy"), os.DirFS(filepath.Dir(d.Path))))
	require.NoError(t, os.Mkdir(filepath.Join(run, "raftlab-data-123"), 0o700))
	files := []string{"raftlab-vs-etcd.md", "raftlab-data-1", "raftlab-data-123/notes"}
	for _, name := range files {
		require.NoError(t, os.WriteFile(filepath.Join(run, name), nil, 0o600))
	}

	startNextRun(t, root)
	assert.NoDirExists(t, d.Path)
	for _, name := range append(files, "raftlab-data-copy/data/wal") {
		assert.FileExists(t, filepath.Join(run, name))
	}
}

func TestNextRunRemovesOnlyOrphanedMemoryDirs(t *testing.T) {
	inUse, err := CreateMemoryDir()
	if err != nil {
		t.Skip("this system has no memory-backed file system: ", err)
	}
	t.Cleanup(func() { assert.NoError(t, inUse.Remove()) })
	users, err := os.MkdirTemp(shmDir, "raftlab-20261231-") //nolint:usetesting // it must be in this directory
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, os.RemoveAll(users)) })
	orphan, err := CreateMemoryDir()
	require.NoError(t, err)
	abandon(t, orphan)

	// A run in another process may be the one that removes it.
	testutil.Eventually(t, "the orphan is removed", func() bool {
		startNextRun(t, t.TempDir())
		_, err := os.Stat(filepath.Dir(orphan.Path))
		return err != nil
	})
	assert.DirExists(t, inUse.Path)
	assert.DirExists(t, users)
}
