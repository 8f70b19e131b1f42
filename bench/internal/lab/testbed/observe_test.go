package testbed

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/target"
)

// Another store names only its leader, which is enough to tell that node's usage from the others'.
func TestLeaderOfAnotherStore(t *testing.T) {
	leader := 2
	b := &Testbed{Servers: target.Servers{Leader: func(context.Context) (int, error) { return leader, nil }}}
	before := b.Sample(t.Context())
	assert.EqualValues(t, 2, b.Sample(t.Context()).StagesSince(before, 0).Leader)
	leader = 3
	assert.Zero(t, b.Sample(t.Context()).StagesSince(before, 0).Leader, "no node has led throughout")
}

func TestQuote(t *testing.T) {
	const chatter = "10:01 INFO tick 1\n10:02 INFO tick 2\n10:03 INFO tick 3\n10:04 INFO tick 4\n"
	const old = "09:00 WARN no TLS\n"
	for want, output := range map[string]map[uint64]string{
		"": {1: old + "started\n"},
		"node 1 logged repeatedly: 10:04 INFO tick 4": {1: old + chatter},
		"node 1 logged: 09:00 WARN no TLS":            {1: old + old},
		"node 2 logged: ERROR a bell":                 {1: chatter, 2: "ERROR a\a bell\n"},
		"node 1 logged repeatedly: WARN append 8f2 is too large": {
			1: "WARN append 7a1 is too large\nWARN append 8f2 is too large\n" + chatter,
			2: "WARN slow disk\n",
		},
	} {
		assert.Equal(t, want, quote(output, map[uint64]string{1: old}))
	}
}

func TestQuoteIgnoresTheShutdown(t *testing.T) {
	const cause, noise = "WARN message too large\n", "WARN peer lost\nWARN peer lost\n"
	printed := func(text string) *cluster.Cluster {
		const script = `printf %s "$0" >&2; echo '{"event":"ready","addr":"a"}'; read line`
		p, err := cluster.StartProcess(t.Context(), "/bin/sh", "-c", script, text)
		require.NoError(t, err)
		require.NoError(t, p.Kill())
		return cluster.Adopt(nil, []*cluster.Process{p}, nil)
	}
	run, err := rundir.Create(t.TempDir())
	require.NoError(t, err)
	defer run.Close()
	dataDir, err := run.CreateTempDir()
	require.NoError(t, err)
	b := &Testbed{Nodes: printed(cause), dataDir: dataDir}
	b.Servers.Close = func() error {
		b.Nodes = printed(cause + noise)
		return nil
	}
	require.NoError(t, b.Close())
	assert.Equal(t, "node 1 logged: WARN message too large", b.QuoteOutput())
	assert.Equal(t, map[uint64]string{1: cause + noise}, b.Output(), "the saved logs are complete")
}
