package runner

import (
	"context"
	"fmt"
	"net"
	_ "net/http/pprof" // registers the pprof handlers, as raftbench does
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/remote"
	"raftlab/bench/internal/results"
)

// generatorEnv is the environment variable that makes this test binary act as a load generator.
const generatorEnv = "RAFTLAB_TEST_GENERATOR"

func TestMain(m *testing.M) {
	if addr := os.Getenv(generatorEnv); addr != "" {
		lis, err := new(net.ListenConfig).Listen(context.Background(), "tcp", addr)
		if err == nil {
			fmt.Printf("{\"event\": \"ready\", \"addr\": %q}\n", lis.Addr())
			err = remote.Serve(context.Background(), lis, experiment.NewRegistry())
		}
		panic(err)
	}
	os.Exit(m.Run())
}

// startGenerator starts a load generator in a separate process.
func startGenerator(t *testing.T, addr string) *cluster.Process {
	t.Helper()
	p, err := cluster.StartProcess(t.Context(), "env", generatorEnv+"="+addr, os.Args[0])
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.Kill() })
	return p
}

// succeeded reports whether a trial succeeded, tolerating lag that a busy machine causes.
func succeeded(t *results.Trial) bool {
	return t.Outcome == results.OutcomeOK || t.Outcome == results.OutcomeLate
}

// A trial with a remote load generator has the same metrics and checks as one with a local load
// generator, even if the cluster uses TLS.
func TestRemoteGenerator(t *testing.T) {
	addr := startGenerator(t, "127.0.0.1:0").Addr
	run := execute(t, `
name: x
question: q
fixed: {topology: in-process, tls: on, op: mixed, clients: 5, keys: 200}
measure: {warmup: 100ms, duration: 300ms, repetitions: 1}
`, func(o *Options) {
		o.Generator = addr
		o.Verify = true
	})
	for i := range run.Trials {
		trial := &run.Trials[i]
		if run.Variants[0].ID != trial.Variant {
			continue // the echo server
		}
		if !succeeded(trial) || trial.Operations == 0 || trial.VerifiedKeys != trial.AckedKeys {
			t.Errorf("%s: %s; %d operations, %d of %d keys verified",
				trial.Outcome, trial.Problem, trial.Operations, trial.VerifiedKeys, trial.AckedKeys)
		}
		require.NotZero(t, trial.Processes["generator"].CPUS)
		if trial.Kind == results.TrialMeasured && (trial.Histories == nil || trial.Histories.Keys == 0) {
			t.Error("no history was checked")
		}
	}
}

// If the load generator dies during a window, the trial is invalid and its problem names the load
// generator. The trial is retried once another load generator listens on the same address, as
// happens when a pod restarts.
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
		o.Generator = victim
		o.NoProfiles = true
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
	first := run.Trials[0]
	second := run.Trials[1]
	require.Equal(t, results.OutcomeInvalid, first.Outcome, "the trial whose load generator was killed")
	require.Contains(t, first.Problem, "generator at "+victim)
	require.Equal(t, 1, second.Repetition)
	require.True(t, succeeded(&second), "the retry is %s: %s", second.Outcome, second.Problem)
}
