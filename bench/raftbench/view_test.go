package raftbench

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
)

// runsHere changes to a folder with two small runs in profiles/, and one that is
// broken.
func runsHere(t *testing.T) {
	t.Helper()
	file := experimentFile(t, "name: x\nceiling: none\nquestion: What?\nfixed: {topology: in-process, target: direct, keys: 10}\nmeasure: {warmup: 0s, duration: 300ms, repetitions: 1, profile-duration: 0s}\n")
	t.Chdir(t.TempDir())
	for _, name := range []string{"first", "second"} {
		patiently(t, func(errorf errorf) {
			dir := filepath.Join(runsRoot, name)
			if err := os.RemoveAll(dir); err != nil { // of the try before
				t.Fatal(err)
			}
			if code, _, stderr := commandLine(t.Context(), "run", file, "--out", dir); code != exitDone {
				errorf("exit %d: %s", code, stderr)
			}
		})
	}
	broken := filepath.Join(runsRoot, "broken")
	if err := errors.Join(os.Mkdir(broken, 0o700), os.WriteFile(filepath.Join(broken, results.RunFile), []byte("{"), 0o600)); err != nil {
		t.Fatal(err)
	}
}

func TestViewRefuses(t *testing.T) {
	for _, c := range []struct{ args, want string }{
		{"view --addr :0", `addr=":0" must be a loopback address`},
		{"view --addr 0.0.0.0:0", "must be a loopback address"},
		{"view --addr 192.0.2.1:80", "must be a loopback address"},
		{"view --addr localhost", "is not host:port"},
		{"view --addr 127.0.0.1:99999", "has a port outside 0 to 65535"},
	} {
		code, _, stderr := commandLine(t.Context(), strings.Fields(c.args)...)
		require.Equal(t, 2, code, "%s: exit %d", c.args, code)
		require.Contains(t, stderr, c.want, "%s: exit %d", c.args, code)
	}
}

// It serves until Ctrl-C, and ends with 0 then.
func TestView(t *testing.T) {
	runsHere(t)
	cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "raftbench"), "view")
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	line, err := bufio.NewReader(stdout).ReadString('\n')
	require.NoError(t, err)
	_, url, ok := strings.Cut(strings.TrimSpace(line), ": ")
	require.True(t, ok, "it says %q", line)
	for path, want := range map[string]string{"": "What?", "runs/first/report.html": "What?"} {
		body := get(t.Context(), t, url+path)
		assert.Contains(t, body, want, "%s lacks %q:\n%.300s", path, want, body)
	}
	body := get(t.Context(), t, url, "other.example")
	assert.Contains(t, body, `host "other.example" is unknown`, "a page with another host name reads %.300s", body)
	require.NoError(t, cmd.Process.Signal(syscall.SIGINT))
	assert.NoError(t, cmd.Wait(), "after Ctrl-C")
}

func get(ctx context.Context, t *testing.T, url string, host ...string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	require.NoError(t, err)
	req.Host = strings.Join(host, "")
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	require.NoError(t, err)
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, errors.Join(err, resp.Body.Close()))
	return string(body)
}
