package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"raftlab/internal/host"
	"raftlab/internal/testutil"
	"raftlab/kv/internal/kvtest"
)

// stopDuringSlowPut runs a test in which node 3 has forwarded a put that takes the leader four election timeouts to
// replicate. The test stops that node.
func stopDuringSlowPut(t *testing.T, test func(t *testing.T, c *virtualCluster, result <-chan error)) {
	const valueSize = 1 << 20
	for _, onStream := range []bool{false, true} {
		t.Run(fmt.Sprint("stream=", onStream), func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := startVirtualCluster(t, 3)
				leader, follower := c.members[0], c.members[2]
				timeout := follower.cfg.electionTimeout()
				slow := host.Faults{Bandwidth: int64(valueSize / (4 * timeout.Seconds()))}
				require.NoError(t, leader.links.SetFaults([]uint64{2, 3}, slow))

				result := putValueAsync(t.Context(), follower, onStream, strings.Repeat("v", valueSize))
				time.Sleep(timeout / 2)
				require.Empty(t, result)
				test(t, c, result)
			})
		})
	}
}

func TestStoppingNodeWaitsForWorkingLeader(t *testing.T) {
	stopDuringSlowPut(t, func(t *testing.T, c *virtualCluster, result <-chan error) {
		follower, start := c.members[2], time.Now()
		require.NoError(t, follower.Stop(testutil.Context(t)))
		require.NoError(t, <-result)
		assert.Greater(t, time.Since(start), 3*follower.cfg.electionTimeout())
	})
}

func TestStoppingNodeGivesUpOnSilentLeader(t *testing.T) {
	stopDuringSlowPut(t, func(t *testing.T, c *virtualCluster, result <-chan error) {
		follower, start := c.members[2], time.Now()
		timeout := follower.cfg.electionTimeout()
		time.AfterFunc(timeout, func() { c.dropLeaderLinks(2, 3) })
		go follower.Stop(testutil.Context(t)) //nolint:errcheck // the cleanup of startNode checks it
		kvtest.RequireStatus(t, <-result, codes.Unavailable, outcomeUnknown, "forwarded to node 1")
		assert.InDelta(t, 2*timeout, time.Since(start), float64(timeout/2))
	})
}
