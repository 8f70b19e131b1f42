package main

import (
	"context"
	"encoding/json"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/google/pprof/profile"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/process"
)

// The profile is complete however the node exits, and the exit code is the same as without it.
func TestServeWritesProfile(t *testing.T) {
	taken, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer taken.Close() //nolint:errcheck // the test is over

	for _, test := range []struct {
		addr   string
		signal os.Signal
		want   int
	}{
		{addr: "127.0.0.1:0", signal: syscall.SIGINT, want: exitOK},
		{addr: "127.0.0.1:0", signal: syscall.SIGTERM, want: exitOK},
		{addr: taken.Addr().String(), want: exitFailure},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		t.Cleanup(cancel) // kills the process
		dir := t.TempDir()
		cmd := exec.CommandContext(ctx, os.Args[0],
			"serve", "--id", "1", "--addr", test.addr, "--storage", "memory", "--profile", "cpu", "--profile-dir", dir)
		cmd.Env = append(os.Environ(), asProgram+"=1")
		stdout, err := cmd.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		if test.signal != nil {
			require.NoError(t, json.NewDecoder(stdout).Decode(new(process.Ready)))
			require.NoError(t, cmd.Process.Signal(test.signal))
		}
		_ = cmd.Wait()
		assert.Equal(t, test.want, cmd.ProcessState.ExitCode(), "%+v", test)

		data, err := os.ReadFile(filepath.Join(dir, "cpu.pprof"))
		require.NoError(t, err)
		_, err = profile.ParseData(data)
		assert.NoError(t, err, "%+v", test)
	}
}
