package runner

import (
	"context"
	"fmt"
	"net"
	_ "net/http/pprof" // as raftbench does
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/remote"
	"raftlab/bench/internal/results"
)

// generatorEnv is the environment variable that makes this test program a generator.
const generatorEnv = "RAFTLAB_TEST_GENERATOR"

func TestMain(m *testing.M) {
	if addr := os.Getenv(generatorEnv); addr != "" {
		lis, err := (&net.ListenConfig{}).Listen(context.Background(), "tcp", addr)
		if err == nil {
			fmt.Printf("{\"event\": \"ready\", \"addr\": %q}\n", lis.Addr())
			err = remote.Serve(context.Background(), lis)
		}
		panic(err)
	}
	os.Exit(m.Run())
}

// startGenerator starts a generator in its own process.
func startGenerator(t *testing.T, addr string) *cluster.Process {
	t.Helper()
	p, err := cluster.StartProcess(t.Context(), "env", generatorEnv+"="+addr, os.Args[0])
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.Kill() })
	return p
}

// succeeded reports whether a trial succeeded or suffered only from a busy machine.
func succeeded(t *results.Trial) bool {
	return t.Outcome == results.OutcomeOK || t.Outcome == results.OutcomeLate
}

// A trial with a generator in another process has the same figures and checks as one with a local one, also
// if the cluster has TLS.
func TestRemoteGenerator(t *testing.T) {
	addr := startGenerator(t, "127.0.0.1:0").Addr
	run := execute(t, `
name: x
question: q
fixed: {topology: in-process, tls: on, op: mixed, clients: 5, keys: 200}
measure: {warmup: 100ms, duration: 300ms, repetitions: 1}
`, func(o *Options) { o.Generator, o.Verify = addr, true })
	for i := range run.Trials {
		trial := &run.Trials[i]
		if run.Variants[0].ID != trial.Variant {
			continue // its ceiling
		}
		if !succeeded(trial) || trial.Operations == 0 || trial.VerifiedKeys != trial.AckedKeys {
			t.Errorf("%s: %s; %d operations, %d of %d keys", trial.Outcome, trial.Problem, trial.Operations, trial.VerifiedKeys, trial.AckedKeys)
		}
		require.NotZero(t, trial.Processes["generator"].CPUS)
		if trial.Kind == results.TrialMeasured && (trial.Histories == nil || trial.Histories.Keys == 0) {
			t.Error("no history was checked")
		}
	}
}

// If the generator dies in a window, that trial is invalid and names it. It is repeated when another
// generator takes over the address, as after the restart of a pod.
func TestGeneratorKilled(t *testing.T) {
	process := startGenerator(t, "127.0.0.1:0")
	victim := process.Addr
	killed := false
	run := execute(t, `
name: x
question: q
fixed: {topology: in-process, clients: 4}
ceiling: none
measure: {warmup: 0s, duration: 1s, repetitions: 1}
`, func(o *Options) {
		o.Generator, o.NoProfiles = victim, true
		o.Progress = func(p *Progress) {
			if !p.Interval.BeginsWindow() || killed {
				return
			}
			killed = true
			assert.NoError(t, process.Kill())
			startGenerator(t, victim)
		}
	})
	require.Len(t, run.Trials, 2)
	first, second := run.Trials[0], run.Trials[1]
	require.Equal(t, results.OutcomeInvalid, first.Outcome, "the trial with the death")
	require.Contains(t, first.Problem, "generator at "+victim)
	require.Equal(t, 1, second.Repetition)
	require.True(t, succeeded(&second), "the next one is %s: %s", second.Outcome, second.Problem)
}
