package lab

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/lab/generator"
	"raftlab/bench/internal/lab/testbed"
	"raftlab/bench/internal/results/rundir"
)

// A task that follows the window, such as the read-back, must not wait for nodes that were killed.
func TestTasksUseTheRunningNodes(t *testing.T) {
	trial := newTestTrial(newTestPlanner(t, "fixed: {topology: in-process, tick: 10ms}"), 0, 1)
	dir, err := rundir.Create(filepath.Join(t.TempDir(), "run"))
	require.NoError(t, err)
	defer dir.Close()
	bed, err := testbed.Start(t.Context(), &testbed.Site{Dir: dir}, testbed.Spec{Variant: trial.spec})
	require.NoError(t, err)
	trial.bed = bed
	defer func() { assert.NoError(t, trial.close()) }()
	require.NoError(t, trial.connect(t.Context()))

	require.NoError(t, bed.Nodes.Node(1).Kill())
	task := trial.newBulkTask(generator.ReadBack, trial.loadPlan())
	assert.Equal(t, []string{bed.Nodes.Node(2).Addr, bed.Nodes.Node(3).Addr}, task.Options.Endpoints)
}
