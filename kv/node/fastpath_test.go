package node

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/kv/setting"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/tests"
)

// otherValues has a value besides the default for each setting that doesn't list its values.
var otherValues = map[string]string{
	"max-message": "1KiB", "max-request": "1MiB", "chunk-size": "512", "append-size": "4KiB",
	"link-delay": "1ms", "link-jitter": "1ms link-delay=1ms", "link-rate": "100MB/s", "link-drop": "0.001",
	"link-seed": "7", "snapshot-rate": "1MiB/s", "linger": "2ms batching=linger", "batch-count": "1",
	"batch-size": "4KiB", "tick": "70ms", "election-ticks": "20", "inflight-messages": "1",
	"save-after": "1MiB storage=wal", "log-size": "1MiB", "admission-bytes": "16MiB", "grpc-window": "64KiB",
	"grpc-write-buffer": "4KiB", "stream-workers": "0", "memory-limit": "64GiB", "gomaxprocs": "1",
	"scan-pin-time": "1s",
}

// No setting moves small Raft messages off the fast path without saying so: with peer-fast-path=on, either they take
// it or the node doesn't start and names both settings.
func TestOnlyPeerFastPathSelectsThePath(t *testing.T) {
	rejected := []string{"transport=unary", "compression=gzip", "compression=zstd"}
	defaults := DefaultConfig()
	for _, k := range setting.Of(&defaults) {
		if k.Identity || k.Name == "peer-fast-path" {
			continue
		}
		values := slices.DeleteFunc(slices.Clone(k.Values), func(value string) bool { return value == k.String() })
		if len(values) == 0 {
			require.Contains(t, otherValues, k.Name, "add the new setting to otherValues")
			values = []string{otherValues[k.Name]}
		}
		for _, value := range values {
			change := k.Name + "=" + value
			t.Run(change, func(t *testing.T) {
				t.Parallel()
				if !slices.Contains(rejected, change) {
					assert.True(t, takesFastPath(t, change))
					return
				}
				c, err := configOf(change + " peer-fast-path=on")
				require.NoError(t, err)
				require.ErrorContains(t, c.Effective().Validate(), "peer-fast-path on can't be combined with "+change)
				c.PeerFastPath = FastPathAuto
				require.NoError(t, c.Effective().Validate())
				assert.Equal(t, FastPathOff, c.Effective().PeerFastPath, "the status reports the path in use")
			})
		}
	}
	t.Run("peer-fast-path=off", func(t *testing.T) {
		t.Parallel()
		assert.False(t, takesFastPath(t, "peer-fast-path=off"))
	})
}

// takesFastPath reports whether, with these settings, the leader of two nodes sends most messages on the fast path
// while it replicates small values.
func takesFastPath(t *testing.T, settings string) bool {
	t.Helper()
	members := startCluster(t, 2, func(o *Options) {
		for field := range strings.FieldsSeq(settings) {
			name, value, _ := strings.Cut(field, "=")
			require.NoError(t, o.Config.Set(name, value))
		}
		if o.Config.Storage == StorageWAL {
			o.Config.DataDir = t.TempDir()
		}
	})
	leader := members[0]
	counters := leader.transport.Stats()[0].Counters
	const rounds, puts = 20, 10
	for range rounds { // a busy machine adds heartbeats, half of which take the stream
		sentBefore, fastBefore := counters.MessagesSent.Load(), counters.MessagesFastPath.Load()
		for range puts {
			_, err := leader.KV().Put(tests.Context(t), &kvv1.PutRequest{Key: []byte("key"), Value: make([]byte, 600)})
			require.NoError(t, err)
		}
		slow := counters.MessagesSent.Load() - sentBefore - (counters.MessagesFastPath.Load() - fastBefore)
		if slow < puts/2 {
			return true
		}
	}
	return false
}
