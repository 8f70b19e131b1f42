package subprocess

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	mappedSize = 64 << 20
	// mapVariable makes the test binary a worker that maps the named file.
	mapVariable = "SUBPROCESS_TEST_MAP"
)

func TestMain(m *testing.M) {
	if path := os.Getenv(mapVariable); path != "" {
		runWorker(path)
		return
	}
	os.Exit(m.Run())
}

// runWorker keeps a file in memory until its standard input is closed.
func runWorker(path string) {
	file, err := os.Open(path)
	if err != nil {
		panic(err)
	}
	_, err = syscall.Mmap(int(file.Fd()), 0, mappedSize, syscall.PROT_READ, syscall.MAP_SHARED|syscall.MAP_POPULATE)
	if err != nil {
		panic(err)
	}
	fmt.Println("ready")
	_, _ = io.Copy(io.Discard, os.Stdin)
}

func startWorker(t *testing.T, path string) int {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), mapVariable+"="+path)
	_, err := cmd.StdinPipe()
	require.NoError(t, err)
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
	_, err = bufio.NewReader(stdout).ReadString('\n')
	require.NoError(t, err)
	return cmd.Process.Pid
}

func TestMemoryCountsSharedPagesOnce(t *testing.T) {
	newFile := func() string {
		path := filepath.Join(t.TempDir(), "table")
		require.NoError(t, os.WriteFile(path, nil, 0o600))
		require.NoError(t, os.Truncate(path, mappedSize))
		return path
	}
	shared := newFile()
	pids := []int{startWorker(t, shared), startWorker(t, shared), startWorker(t, shared), startWorker(t, newFile())}

	assert.GreaterOrEqual(t, Memory(Tree(pids[0])), uint64(mappedSize), "a single process keeps its RSS")
	total := Memory(Tree(pids...))
	assert.GreaterOrEqual(t, total, uint64(2*mappedSize))
	assert.Less(t, total, uint64(4*mappedSize))
}
