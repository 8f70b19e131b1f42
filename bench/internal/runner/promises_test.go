package runner

import (
	"context"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
)

func expandFixed(t *testing.T, fields string) *experiment.Matrix {
	t.Helper()
	e, err := experiment.Parse([]byte("name: x\nceiling: none\nfixed: {topology: processes, "+fields+"}"), "x.yaml", targets)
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
		addSystem(t, target.System{AsyncReplication: c.async})
		assert.Equal(t, c.want, lossExcuse(&expandFixed(t, c.fields).Variants[0].Settings), c.fields)
	}
}

// forgetfulStore acknowledges every put and stores none.
type forgetfulStore struct{}

func (forgetfulStore) Put(context.Context, []byte, []byte) error         { return nil }
func (forgetfulStore) Get(context.Context, []byte) ([]byte, bool, error) { return nil, false, nil }
func (forgetfulStore) Close() error                                      { return nil }

// Lost writes are counted after a kill with storage=memory, whether or not they break a promise.
func TestLostWritesAreCountedAfterAKill(t *testing.T) {
	for nodes, isViolation := range map[string]bool{"1": false, "3": true} {
		addSystem(t, target.System{
			Connect: func(context.Context, target.Connection) (target.Client, error) { return forgetfulStore{}, nil },
			Start: func(ctx context.Context, c target.Cluster) (*target.Servers, error) {
				servers := &target.Servers{Leader: func(context.Context) (int, error) { return c.Nodes, nil }}
				for range c.Nodes {
					addr := cluster.FreeAddress()
					p, err := cluster.StartServerWithEnv(ctx, addr, []string{generatorEnv + "=" + addr}, os.Args[0])
					if err != nil {
						return servers, err
					}
					servers.Endpoints = append(servers.Endpoints, addr)
					servers.Processes = append(servers.Processes, p)
				}
				return servers, nil
			},
		})
		run := execute(t, "name: x\nceiling: none\nfixed: {target: mystore, topology: processes, storage: memory, "+
			"nodes: "+nodes+", op: put, rate: 200, keys: 2, clients: 1, events: kill 1 at 0s}\n"+
			"measure: {warmup: 0s, duration: 200ms, repetitions: 1, profile-duration: 0s}\n",
			func(o *Options) { o.Verify = true })
		trial := &run.Trials[0]
		assert.Equal(t, 2, trial.LostKeys, trial.Unverified)
		require.NotNil(t, trial.Histories)
		assert.Equal(t, 2, trial.Histories.Nonlinearizable)
		assert.Equal(t, isViolation, len(trial.Violations) > 0, "%s nodes", nodes)
	}
}

func TestUncheckedWritesAreAnnounced(t *testing.T) {
	const killsMost = "events: kill 1 at 0s; kill 2 at 1ms"
	assert.Regexp(t, "leaves no quorum", uncheckedWrites(expandFixed(t, "storage: memory, "+killsMost)))
	assert.Empty(t, uncheckedWrites(expandFixed(t, "storage: wal, "+killsMost)))
	require.NoError(t, CheckVerifiable(expandFixed(t, "target: raftkv")))
	assert.ErrorContains(t, CheckVerifiable(expandFixed(t, "target: echo")), "target echo stores nothing")

	var notices, beforeConnect []string
	var once sync.Once
	addSystem(t, target.System{
		StaleReads: true,
		Connect: func(context.Context, target.Connection) (target.Client, error) {
			once.Do(func() { beforeConnect = notices })
			return forgetfulStore{}, nil
		},
	})
	_, _, err := tryExecute(t, "fixed: {target: mystore, op: put, clients: 1, rate: 100}\n"+
		"measure: {warmup: 0s, duration: 50ms, repetitions: 1}",
		func(o *Options) { o.Notify = func(notice string) { notices = append(notices, notice) } })
	require.NoError(t, err)
	assert.Contains(t, strings.Join(beforeConnect, "\n"), "its acknowledged writes are not checked")
	assert.ErrorAs(t, CheckVerifiable(expandFixed(t, "target: mystore")), new(*results.UsageError))
}
