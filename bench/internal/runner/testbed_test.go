package runner

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/clustertest"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
)

// All variants of a repetition receive the same operations, and the next repetition has different
// ones.
func TestSeedPerRepetition(t *testing.T) {
	e, err := experiment.Parse([]byte("name: x\nceiling: none\nvary: {clients: [1, 2]}\n"), "x.yaml", targets)
	require.NoError(t, err)
	m, err := experiment.Expand(e)
	require.NoError(t, err)
	config := func(variant, repetition int) load.Config {
		r := &runner{Options: Options{Experiment: e, Matrix: m, Seed: 5}}
		measured := trial{testbed: testbed{runner: r, variant: m.Variants[variant]}, job: job{repetition: repetition}}
		return measured.loadConfig()
	}
	one := config(0, 1)
	two := config(1, 1)
	later := config(1, 2)
	require.Equal(t, two.Seed, one.Seed, "%+v\n%+v\n%+v", one, two, later)
	require.NotEqual(t, two.Seed, later.Seed, "%+v\n%+v\n%+v", one, two, later)
}

// A node that exits unexpectedly cancels the trial, and the cause names the node.
func TestCancelOnServerExit(t *testing.T) {
	b := testbed{nodes: clustertest.Start(t, cluster.Config{})}
	alive, end := b.cancelOnServerExit(t.Context(), false)
	defer end()
	require.NoError(t, alive.Err())
	require.NoError(t, b.nodes.Node(2).Kill())
	<-alive.Done()
	assert.EqualError(t, context.Cause(alive), "node 2 exited")
}
