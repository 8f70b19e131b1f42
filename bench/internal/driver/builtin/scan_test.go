package builtin_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/driver/builtin"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/testsupport/clustertest"
)

func TestScan(t *testing.T) {
	c := clustertest.Start(t, clustertest.WithStableLeader(cluster.Config{Nodes: 1}))
	options := driver.Options{Endpoints: c.Endpoints()}

	// A page has at most 1,000 keys.
	cfg := load.Config{Clients: 64, Keys: 1200, ValueSize: 8}
	writer, err := builtin.Raftkv().NewClient(options.Unmeasured())
	require.NoError(t, err)
	err = load.WriteKeys(t.Context(), cfg, load.Bulk{}, writer, load.Put)
	require.NoError(t, err)
	require.NoError(t, writer.Close())

	for _, options.Calls = range []string{param.CallsUnary.Value, param.CallsBatched.Value} {
		send := openSender(t, options)
		for _, tt := range []struct{ start, end, limit, want int }{
			{start: 5, end: 2000, limit: 7, want: 7},
			{start: 5, end: 8, limit: 7, want: 3},
			{start: 0, end: 2000, limit: 1100, want: 1100},
			{start: 100, end: 2000, limit: 5000, want: 1100},
			{start: 1200, end: 2000, limit: 7, want: 0},
		} {
			keys := &load.Range{End: cfg.AppendKey(nil, tt.end), Limit: tt.limit}
			result := send(t.Context(), &load.Op{Kind: load.Scan, Key: cfg.AppendKey(nil, tt.start), Range: keys})
			require.NoError(t, result.Err, options.Calls)
			assert.Equal(t, tt.want, result.Scanned, "%s %+v", options.Calls, tt)
		}
	}
}
