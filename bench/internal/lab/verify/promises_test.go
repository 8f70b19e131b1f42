package verify

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
)

// expand returns the matrix of an experiment with the given fixed settings, for which mystore is the
// given system.
func expand(t *testing.T, system target.System, fields string) *experiment.Matrix {
	t.Helper()
	system.Name = "mystore"
	system.Start = func(context.Context, target.Cluster) (*target.Servers, error) { return nil, errors.ErrUnsupported }
	system.Connect = func(context.Context, target.Connection) (target.Client, error) { return nil, errors.ErrUnsupported }
	targets := experiment.NewRegistry()
	require.NoError(t, targets.AddSystem(system))
	source := "name: x\nfixed: {topology: processes, " + fields + "}"
	e, err := experiment.Parse([]byte(source), "x.yaml", targets)
	require.NoError(t, err)
	m, err := experiment.Expand(e)
	require.NoError(t, err)
	return m
}

func TestLossExcuse(t *testing.T) {
	const (
		restart   = "events: kill 1 at 0s; restart killed at 1ms"
		killsMost = "events: kill 1 at 0s; kill 2 at 1ms"
	)
	for _, c := range []struct {
		fields string
		async  bool
		want   string
	}{
		{fields: "target: mystore, storage: memory, events: kill 1 at 0s"},
		{fields: "target: mystore, storage: memory, " + restart, want: "nodes were killed with storage=memory"},
		{fields: "target: mystore, storage: memory, " + killsMost, want: "nodes were killed with storage=memory"},
		{fields: "target: mystore, storage: wal, " + restart},
		{fields: "target: raftkv, storage: memory, " + killsMost},
		{fields: "target: mystore, storage: wal, " + restart, async: true, want: "mystore replicates asynchronously"},
		{fields: "target: mystore, storage: wal, nodes: 1, " + restart, async: true},
		{fields: "target: mystore", async: true},
	} {
		m := expand(t, target.System{AsyncReplication: c.async}, c.fields)
		assert.Equal(t, c.want, LossExcuse(&m.Variants[0].Settings), c.fields)
	}
}

func TestWhatCannotBeChecked(t *testing.T) {
	const killsMost = "events: kill 1 at 0s; kill 2 at 1ms"
	stale := target.System{StaleReads: true}
	assert.Regexp(t, "leaves no quorum", UncheckedWrites(expand(t, stale, "storage: memory, "+killsMost)))
	assert.Empty(t, UncheckedWrites(expand(t, stale, "storage: wal, "+killsMost)))
	require.NoError(t, CheckPossible(expand(t, stale, "target: raftkv")))
	assert.ErrorAs(t, CheckPossible(expand(t, stale, "target: mystore")), new(*results.UsageError))
}
