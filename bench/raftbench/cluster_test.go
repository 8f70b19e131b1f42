package raftbench

import (
	"bufio"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/internal/testutil"
)

func TestClusterCommand(t *testing.T) {
	if testing.Short() {
		t.Skip("needs the built programs")
	}
	data := t.TempDir()
	cmd := raftbenchProcess(t, "cluster", "--base-port", "0", "--storage", "wal", "--data-dir", data,
		"--link-delay", "2ms", "--log-format", "json")
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	var output strings.Builder
	for lines := bufio.NewScanner(stdout); lines.Scan() && !strings.HasPrefix(lines.Text(), "Ctrl-C"); {
		output.WriteString(lines.Text() + "\n")
	}

	rows := regexp.MustCompile(`(?m)^\d +(\d+) +(\S+) +(\S+) +(\S+)$`).FindAllStringSubmatch(output.String(), -1)
	require.Len(t, rows, 3, output.String())
	var pids []int
	var endpoints []string
	for _, row := range rows {
		pid, err := strconv.Atoi(row[1])
		require.NoError(t, err)
		pids = append(pids, pid)
		endpoints = append(endpoints, row[2])

		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, row[3], nil)
		require.NoError(t, err)
		request.Close = true
		response, err := http.DefaultClient.Do(request)
		require.NoError(t, err)
		assert.Equal(t, http.StatusOK, response.StatusCode)
		require.NoError(t, response.Body.Close())

		testutil.Eventually(t, "a line of JSON in "+row[4], func() bool {
			log, err := os.ReadFile(row[4])
			return err == nil && strings.Contains(string(log), `"level":"INFO"`)
		})
	}
	assert.Contains(t, output.String(), "raftbench run --endpoints "+strings.Join(endpoints, ","))
	dirs, err := filepath.Glob(filepath.Join(data, "*", "node?"))
	require.NoError(t, err)
	assert.Len(t, dirs, 3)

	require.NoError(t, syscall.Kill(pids[2], syscall.SIGKILL))
	put := exec.CommandContext(t.Context(), filepath.Join(binDir, "raftkv"),
		"put", "a", "b", "--timeout", "1m", "--endpoints", endpoints[0])
	out, err := put.CombinedOutput()
	require.NoError(t, err, "%s", out)

	require.NoError(t, cmd.Process.Signal(os.Interrupt))
	require.NoError(t, cmd.Wait())
	for i, pid := range pids {
		assert.ErrorIs(t, syscall.Kill(pid, 0), syscall.ESRCH)
		assert.NoFileExists(t, rows[i][4])
		assert.NoDirExists(t, dirs[i])
	}
}

func TestClusterCommandWithPortInUse(t *testing.T) {
	if testing.Short() {
		t.Skip("needs the built programs")
	}
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", cluster.FreeAddress())
	require.NoError(t, err)
	defer func() { _ = listener.Close() }()
	port := listener.Addr().(*net.TCPAddr).Port

	out, err := raftbenchProcess(t, "cluster", "--base-port", strconv.Itoa(port-1)).CombinedOutput()
	require.Error(t, err)
	assert.Regexp(t, "node 2: .*"+listener.Addr().String()+".* already in use", string(out))
}
