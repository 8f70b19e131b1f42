// Package librarytest checks what docs/tuning.md says about the real libraries, with the program raftbench.
// `make accuracy` measures the key results under each preset, and writes their table into that page.
package librarytest

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/internal/testutil"
)

const (
	hashicorpPreset = "--preset hashicorp-raft"
	etcdRaftPreset  = "--preset etcd-raft"
)

// binDir holds raftkv and raftbench, except with -short.
var binDir string

func TestMain(m *testing.M) {
	flag.Parse()
	var err error
	if binDir, err = os.MkdirTemp("", "librarytest-"); err != nil {
		log.Fatal(err)
	}
	defer func() { _ = os.RemoveAll(binDir) }() // the system cleans up temporary files eventually
	if !testing.Short() {
		if err := testutil.Build(context.Background(), binDir, "raftlab/cmd/raftkv", "raftlab/cmd/raftbench"); err != nil {
			log.Panic(err)
		}
	}
	m.Run()
}

// tryRun runs `raftbench run` with the flags, which are separated by spaces, and with the events, if there are any.
// It returns the run directory and all output.
func tryRun(t *testing.T, flags, events string) (dir, output string, err error) {
	t.Helper()
	testutil.SkipIfShort(t)
	dir = filepath.Join(t.TempDir(), "run")
	args := slices.Concat([]string{"run", "--no-profiles", "--out", dir}, strings.Fields(flags))
	if events != "" {
		args = append(args, "--events", events)
	}
	text, err := exec.CommandContext(t.Context(), filepath.Join(binDir, "raftbench"), args...).CombinedOutput()
	return dir, string(text), err
}

// simulate returns the trials of a load. The libraries make random choices that the seed does not decide.
func simulate(t *testing.T, repetitions int, flags, events string) []*results.Trial {
	t.Helper()
	dir, output, err := tryRun(t, fmt.Sprintf("--cores 0 --seed 1 --repetitions %d %s", repetitions, flags), events)
	require.NoError(t, err, "%s: %s", flags, output)
	run, err := rundir.Read(dir)
	require.NoError(t, err)
	trials := run.TrialsOf("", results.TrialMeasured)
	require.Len(t, trials, repetitions)
	return trials
}

// median returns the median of a metric, which every trial must have measured.
func median(t *testing.T, metric string, trials []*results.Trial) float64 {
	t.Helper()
	var values []float64
	for _, trial := range trials {
		require.Equal(t, results.OutcomeOK, trial.Outcome, trial.Problem)
		require.False(t, trial.Censored(metric), "%s is only a bound", metric)
		value, ok := results.MetricByKey(metric).Value(trial)
		require.True(t, ok, "a trial has no %s", metric)
		values = append(values, value)
	}
	slices.Sort(values)
	t.Logf("%s: %.4g", metric, values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}
