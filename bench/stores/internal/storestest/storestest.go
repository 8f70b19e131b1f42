// Package storestest runs the bin/raftbench-stores that `make build-stores` has built, for tests.
package storestest

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
)

// Try runs `raftbench-stores run` with the flags, which are separated by spaces, and with the events, if
// there are any. It returns the run directory and all output.
func Try(t *testing.T, flags, events string) (dir, output string, err error) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "run")
	args := slices.Concat([]string{"run", "--no-profiles", "--out", dir}, strings.Fields(flags))
	if events != "" {
		args = append(args, "--events", events)
	}
	module, err := exec.CommandContext(t.Context(), "go", "env", "GOMOD").Output()
	require.NoError(t, err)
	program := filepath.Join(filepath.Dir(string(module)), "../../bin/raftbench-stores")
	text, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput() //nolint:gosec // a test's flags
	return dir, string(text), err
}

// Run is like [Try], but returns the measured trials. It fails the test unless the run succeeds.
func Run(t *testing.T, flags, events string) (dir string, trials []*results.Trial) {
	t.Helper()
	dir, output, err := Try(t, flags, events)
	require.NoError(t, err, "%s: %s", flags, output)
	run, err := rundir.Read(dir)
	require.NoError(t, err)
	trials = run.TrialsOf("", results.TrialMeasured)
	require.NotEmpty(t, trials)
	return dir, trials
}
