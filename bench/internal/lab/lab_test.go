package lab

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab/testbed"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
)

// electingStore rejects puts until it has a leader.
type electingStore struct{ hasLeader bool }

func (s *electingStore) Put(context.Context, []byte, []byte) error {
	if !s.hasLeader {
		return errors.New("no leader")
	}
	return nil
}

func (*electingStore) Get(context.Context, []byte) ([]byte, bool, error) { return nil, false, nil }

func (*electingStore) Close() error { return nil }

// After a failed start, the next trial does not wait for servers that reject puts. A pilot does.
func TestWaitingAfterAFailedStart(t *testing.T) {
	connections := 0 // since the last start
	targets := experiment.NewRegistry()
	require.NoError(t, targets.AddSystem(target.System{
		Name: "mystore",
		Start: func(context.Context, target.Cluster) (*target.Servers, error) {
			connections = 0
			return &target.Servers{Endpoints: []string{"here"}}, nil
		},
		Connect: func(context.Context, target.Connection) (target.Client, error) {
			connections++ // the second one tests whether the value of the first put was too large
			return &electingStore{hasLeader: connections > 2}, nil
		},
	}))
	e, err := experiment.Parse([]byte("name: x\nfixed: {target: mystore, op: put}"), "x.yaml", targets)
	require.NoError(t, err)
	e.Measure.FixedWarmup = true
	m, err := experiment.Expand(e)
	require.NoError(t, err)
	dir, err := results.CreateRunDir(filepath.Join(t.TempDir(), "run"))
	require.NoError(t, err)
	defer dir.Close()

	l := New(Config{Site: testbed.Site{Dir: dir}}, NewPlanner(e, m, 0), &results.Run{}, func(string) {})
	l.failures.starts = 1
	b := Batch{Jobs: []Job{{Variant: &m.Variants[0]}}}
	synctest.Test(t, func(t *testing.T) { // each put is retried for a second
		failed, err := l.Calibrate(t.Context(), b)
		require.NoError(t, err)
		assert.Empty(t, failed)

		trials, err := l.Measure(t.Context(), b)
		require.NoError(t, err)
		assert.Contains(t, trials[0].Problem, "target mystore is not responding")
	})
}
