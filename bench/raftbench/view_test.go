package raftbench

import (
	"bufio"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results/rundir"
	"raftlab/internal/testutil"
)

// chdirToRuns changes to a temporary directory whose runsRoot holds two small runs and a corrupt
// one.
func chdirToRuns(t *testing.T) {
	t.Helper()
	file := experimentFile(t, `
name: x
question: What?
fixed: {topology: in-process, keys: 10}
measure: {warmup: 0s, duration: 300ms, repetitions: 1, profile-duration: 0s}
`)
	t.Chdir(t.TempDir())
	for _, name := range []string{"first", "second"} {
		dir := filepath.Join(runsRoot, name)
		retry(t, func(try *attempt) {
			require.NoError(t, os.RemoveAll(dir)) // left by the previous attempt
			code, _, stderr := raftbench(t.Context(), "run", file, "--out", dir)
			assert.Equal(try, exitDone, code, stderr)
		})
	}
	corrupt := filepath.Join(runsRoot, "corrupt")
	require.NoError(t, os.Mkdir(corrupt, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(corrupt, rundir.RunFile), []byte("{"), 0o600))
}

// The command serves reports until it is interrupted, and then exits with code 0.
func TestView(t *testing.T) {
	testutil.SkipIfShort(t)
	chdirToRuns(t)
	cmd := raftbenchProcess(t, "view")
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	line, err := bufio.NewReader(stdout).ReadString('\n')
	require.NoError(t, err)
	_, url, ok := strings.Cut(strings.TrimSpace(line), ": ")
	require.True(t, ok, "no URL in %q", line)

	assert.Contains(t, httpGet(t, url, ""), "What?")
	assert.Contains(t, httpGet(t, url+"runs/first/report.html", ""), "What?")
	assert.Contains(t, httpGet(t, url, "other.example"), `host "other.example" is not allowed`)

	require.NoError(t, cmd.Process.Signal(syscall.SIGINT))
	assert.NoError(t, cmd.Wait())
}

// httpGet returns the body of a page. If host is not empty, it overrides the Host header.
func httpGet(t *testing.T, url, host string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	require.NoError(t, err)
	req.Host = host
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	require.NoError(t, err)
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, errors.Join(err, resp.Body.Close()))
	return string(body)
}
