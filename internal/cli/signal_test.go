package cli

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const asChild = "RAFTLAB_TEST_SIGNALS"

// TestMain can act as a program whose cleanup lasts until its standard input ends.
func TestMain(m *testing.M) {
	if os.Getenv(asChild) == "" {
		os.Exit(m.Run())
	}
	ctx := SignalContext()
	fmt.Println("running")
	<-ctx.Done()
	fmt.Println("cleaning up")
	_, _ = io.Copy(io.Discard, os.Stdin)
	os.Exit(ExitInterrupted)
}

type child struct {
	*exec.Cmd
	stdin  io.Closer
	lines  *bufio.Scanner
	stderr strings.Builder
}

// startChild runs TestMain's program after a shell command.
func startChild(t *testing.T, before string) *child {
	t.Helper()
	c := &child{Cmd: exec.CommandContext(t.Context(), "sh", "-c", before+`; exec "$0"`, os.Args[0])}
	c.Env = append(os.Environ(), asChild+"=1")
	c.Stderr = &c.stderr
	stdout, err := c.StdoutPipe()
	require.NoError(t, err)
	c.lines = bufio.NewScanner(stdout)
	c.stdin, err = c.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, c.Start())
	c.expect(t, "running")
	return c
}

func (c *child) expect(t *testing.T, line string) {
	t.Helper()
	require.True(t, c.lines.Scan(), "the program exited before it printed %q", line)
	require.Equal(t, line, c.lines.Text())
}

func (c *child) exitCode() int {
	_ = c.stdin.Close()
	_ = c.Wait()
	return c.ProcessState.ExitCode()
}

// catchHangups gives children the default action for SIGHUP, even if the tests run under nohup.
func catchHangups(t *testing.T) {
	t.Helper()
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	t.Cleanup(func() { signal.Stop(hangups) })
}

func TestSignalsLetTheProgramCleanUp(t *testing.T) {
	catchHangups(t)
	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT} {
		t.Run(s.String(), func(t *testing.T) {
			c := startChild(t, "true")
			require.NoError(t, c.Process.Signal(s))
			c.expect(t, "cleaning up")
			assert.Equal(t, ExitInterrupted, c.exitCode())
			assert.Equal(t, s == syscall.SIGQUIT, strings.Contains(c.stderr.String(), "goroutine 1 ["))
		})
	}
}

// SIGHUP doesn't interrupt the cleanup, however late it arrives. Any other signal does.
func TestSecondSignal(t *testing.T) {
	catchHangups(t)
	c := startChild(t, "true")
	require.NoError(t, c.Process.Signal(syscall.SIGHUP))
	c.expect(t, "cleaning up")
	exited := make(chan error)
	go func() { exited <- c.Wait() }()
	for {
		_ = c.Process.Signal(syscall.SIGHUP)
		_ = c.Process.Signal(syscall.SIGTERM)
		select {
		case err := <-exited:
			assert.EqualError(t, err, "signal: terminated")
			return
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func TestNohup(t *testing.T) {
	c := startChild(t, "trap '' HUP")
	require.NoError(t, c.Process.Signal(syscall.SIGHUP))
	require.NoError(t, c.Process.Signal(syscall.SIGQUIT))
	c.expect(t, "cleaning up")
	assert.Equal(t, ExitInterrupted, c.exitCode())
	assert.Contains(t, c.stderr.String(), "goroutine 1 [", "SIGQUIT must count as the first signal")
}
