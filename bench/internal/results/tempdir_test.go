package results

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A new run removes the data that the servers of killed runs have left behind, and nothing else.
func TestOrphanedDataDirsAreRemoved(t *testing.T) {
	root := t.TempDir()
	dataDir := func(run string) string { return filepath.Join(root, run, "raftlab-data-1") }

	running := writeRun(t, filepath.Join(root, "running"), sampleRun())
	defer running.Close()
	killed := writeRun(t, filepath.Join(root, "killed"), sampleRun())
	require.NoError(t, killed.lock.Close()) // as happens when the process exits
	for _, name := range []string{"running", "killed", "other-program", "no-run-file"} {
		require.NoError(t, os.MkdirAll(dataDir(name), 0o700))
	}
	require.NoError(t, os.WriteFile(filepath.Join(root, "other-program", RunFile), []byte(`{"name": "x"}`), 0o600))

	_, err := CreateRunDir(filepath.Join(root, "new"))
	require.NoError(t, err)
	assert.NoDirExists(t, dataDir("killed"))
	assert.DirExists(t, dataDir("running"))
	assert.DirExists(t, dataDir("other-program"))
	assert.DirExists(t, dataDir("no-run-file"))
}

func TestOrphanedMemoryDirsAreRemoved(t *testing.T) {
	own, err := CreateMemoryDir()
	if err != nil {
		t.Skip("this system has no memory-backed file system: ", err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(own) })

	exited := exec.CommandContext(t.Context(), "true")
	require.NoError(t, exited.Run())
	orphaned := strings.Replace(own, strconv.Itoa(os.Getpid()), strconv.Itoa(exited.Process.Pid), 1)
	require.NoError(t, os.Mkdir(orphaned, 0o700))

	_, err = CreateRunDir(filepath.Join(t.TempDir(), "new"))
	require.NoError(t, err)
	assert.DirExists(t, own)
	assert.NoDirExists(t, orphaned)
}
