package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
)

// runLinked runs one repetition of an experiment with the built programs. It returns the run's
// directory, its record, and the output on one line.
func runLinked(t *testing.T, args ...string) (dir string, run *results.Run, output string) {
	if runtime.GOOS != "linux" {
		t.Skip("partitions and bandwidth limits of other stores require Linux")
	}
	bin, err := filepath.Abs("../../bin")
	require.NoError(t, err)
	dir = filepath.Join(t.TempDir(), "run")
	args = append([]string{"run", "--repetitions=1", "--no-profiles", "--warmup=200ms", "--out", dir}, args...)
	cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "raftbench-stores"), args...)
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"))
	text, err := cmd.CombinedOutput()
	t.Logf("%s (%v)", text, err) // a busy machine may make the load late, which changes the exit code
	run, err = results.ReadRun(dir)
	require.NoError(t, err)
	require.NotEmpty(t, run.Trials)
	return dir, run, strings.Join(strings.Fields(string(text)), " ")
}

func TestSlowLink(t *testing.T) {
	t.Parallel()
	const delay = 25 * time.Millisecond
	for _, store := range []string{"etcd", "nats"} {
		_, run, output := runLinked(t, "wan", "--set=target="+store, "--set=link-delay=25ms", "--set=link-jitter=0s",
			"--set=clients=4")
		assert.Contains(t, output, "link-drop requires raftkv")
		assert.Contains(t, output, "The nodes of "+store+" are linked by a relay")
		for _, trial := range run.Trials {
			require.NotNil(t, trial.Relay, trial.Problem)
			assert.GreaterOrEqual(t, time.Duration(trial.Service["put"].P50Ns), delay)
		}
	}
}

func TestCatchUp(t *testing.T) {
	t.Parallel()
	for _, events := range []string{"join at 50ms", "reconnect at 50ms"} {
		_, run, _ := runLinked(t, "catch-up", "--set=target=etcd", "--set=link-delay=1ms", "--set=link-bandwidth=10MB/s",
			"--set=keys=256", "--set=events="+events, "--duration=1s")
		for _, trial := range run.Trials {
			require.NotNil(t, trial.Join, trial.Problem)
			assert.GreaterOrEqual(t, trial.Join.Keys, uint64(256))
			assert.Greater(t, trial.CatchUpS, 0.3, "4 MB cannot arrive sooner")
			assert.Nil(t, trial.Limit, trial.Problem)
		}
	}
}

// Only a partition that works makes the other nodes elect a new leader.
func TestPartitionedLeader(t *testing.T) {
	t.Parallel()
	_, run, _ := runLinked(t, "failover", "--set=target=etcd", "--set=storage=memory", "--set=attempt-timeout=1s",
		"--set=rate=50", "--set=events=partition leader at 200ms for 8s", "--duration=9s", "--verify")
	trial := run.Trials[0]
	assert.Positive(t, trial.LeaderlessNs, trial.Problem)
	assert.False(t, trial.Censored(results.MetricLeaderless))
	assert.Positive(t, trial.CatchUpS)
	assert.Empty(t, trial.Violations)
}

// A follower that can't take its backlog is a result, which quotes the server's own error.
func TestStalledFollower(t *testing.T) {
	t.Parallel()
	dir, run, output := runLinked(t, "catch-up", "--set=target=../../docs/targets/raftkv-file.yaml",
		"--set=link-delay=0s", "--set=link-bandwidth=0", "--duration=1s")
	assert.Regexp(t, `chunking=none stalls a follower: node 4 is [\d,]+ entries behind and not advancing; `+
		`node \d logged.*message too large`, output)
	for _, trial := range run.Trials {
		if run.Variant(trial.Variant).Config["chunking"] != "none" {
			assert.Nil(t, trial.Limit, trial.Problem)
			assert.Empty(t, trial.Logs)
			continue
		}
		assert.Equal(t, &results.Limit{Kind: results.LimitFollowerStalls}, trial.Limit)
		require.Len(t, trial.Logs, 4)
		assert.FileExists(t, filepath.Join(dir, trial.Logs[0]))
	}
}
