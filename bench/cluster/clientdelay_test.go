package cluster_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
)

func TestReadsFollowTheNearestAvailableNode(t *testing.T) {
	testutil.SkipIfShort(t)
	const ms = time.Millisecond
	testutil.InVirtualTime(t, func(t *testing.T) {
		ctx := t.Context()
		c := startSimulated(t, cluster.Config{
			Hardware: cluster.Hardware{ClientDelay: 2 * ms},
			PerNode:  map[string]string{"client-delay@1": "20ms", "client-delay@2": "10ms", "client-delay@3": "5ms"},
		}, "storage=wal")
		kv, err := c.Client()
		require.NoError(t, err)
		defer func() { assert.NoError(t, kv.Close()) }()

		// No read may fail, but the client gets ten seconds to adapt its routes.
		check := func(when string, mode client.ReadMode, delay time.Duration) {
			for i := range 13 {
				start := time.Now()
				_, err := kv.Get(ctx, []byte("key"), mode)
				require.NoError(t, err, when)
				if i >= 10 {
					assert.InDelta(t, 2*delay, time.Since(start), float64(ms), when)
				}
				time.Sleep(time.Second)
			}
		}
		check("at first", client.ReadStale, 5*ms)

		require.NoError(t, c.Node(3).Kill())
		check("after a crash", client.ReadStale, 10*ms)
		_, err = c.Restart(ctx, 3)
		require.NoError(t, err)
		check("after the restart", client.ReadFollower, 5*ms)

		require.NoError(t, c.SetFaultsAround(ctx, c.Node(3), cluster.Faults{Partition: true}))
		check("in a partition", client.ReadFollower, 10*ms)
		check("in a partition", client.ReadStale, 5*ms)

		_, err = c.AddLearner(ctx)
		require.NoError(t, err)
		check("after a join", client.ReadStale, 2*ms)
	})
}
