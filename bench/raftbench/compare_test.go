package raftbench

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/target"
)

func TestCompareEqualRuns(t *testing.T) {
	for want, run := range map[string]*results.Run{
		"target=etcd": runtest.Stores(),
		"downtime":    runtest.Failover(),
		"chunk-size=": runtest.Chunking(),
		"allocs/op":   runtest.Settings(),
	} {
		t.Run(run.Experiment.Name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			runtest.Save(t, "a", run)
			runtest.Save(t, "b", run)
			code, stdout, stderr := raftbench(t.Context(), "compare", "a", "b")
			assert.Equal(t, exitDone, code, stderr)
			assert.Contains(t, stdout, want)
			assert.Contains(t, stdout, " 0%")
			assert.NotRegexp(t, "no counterpart|→", stdout)
		})
	}
}

func TestCompareRejects(t *testing.T) {
	t.Chdir(t.TempDir())
	runtest.Save(t, "chunking", runtest.Chunking())
	runtest.Save(t, "topologies", runtest.Topologies())

	for other, want := range map[string]string{
		"./chunking": "are the same run",
		"topologies": "have no variant in common",
		"missing":    `run "missing" not found`,
	} {
		code, stdout, stderr := raftbench(t.Context(), "compare", "chunking", other)
		assert.Equal(t, exitUsage, code, other)
		assert.Contains(t, unwrap(stderr), want)
		assert.Empty(t, stdout)
	}
}

// The warm-up that an experiment file sets is in no command line.
func TestCompareShowsOptionsOfTheExperiment(t *testing.T) {
	registerMapStore(t, func(context.Context, target.Cluster) (*target.Servers, error) {
		return &target.Servers{Endpoints: []string{"here"}}, nil
	})
	for _, warmup := range []string{"0s", "20ms"} {
		file := experimentFile(t, "name: x\nfixed: {target: map, op: put, clients: 1}\n"+
			"measure: {warmup: "+warmup+", duration: 50ms, repetitions: 1, profile-duration: 0s}\n")
		code, _, stderr := raftbench(t.Context(), "run", file, "--out", warmup)
		require.Equal(t, exitDone, code, stderr)
	}
	code, stdout, stderr := raftbench(t.Context(), "compare", "./0s", "./20ms")
	require.Equal(t, exitDone, code, stderr)
	assert.Regexp(t, `warmup +0s +20ms`, stdout)
}
