package presettest

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/simnet"
)

// These tests check the two ways in which the library's elections differ from those of the preset, which therefore
// lists no option for a timeout. Its recovery and docs/tuning.md state both.

func TestStalledDiskCausesNoElection(t *testing.T) {
	const stall = 5 * time.Second // five times the default timeouts
	for name, nodes := range map[string][]int{"leader": {0}, "followers": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startCluster(t, scenario{linkDelay: ms, fsync: ms})
				term, start := c.leader.CurrentTerm(), time.Now()
				for _, i := range nodes {
					c.logs[i].stall.Store(int64(stall))
				}
				require.NoError(t, c.leader.Apply(nil, 0).Error())
				assert.Greater(t, time.Since(start), stall)

				time.Sleep(stall)
				assert.Equal(t, raft.Leader, c.leader.State())
				assert.Equal(t, term, c.leader.CurrentTerm())
			})
		})
	}
}

func TestPartitionedLeaderStepsDownAfterItsLease(t *testing.T) {
	for _, lease := range []time.Duration{raft.DefaultConfig().LeaderLeaseTimeout, 2 * time.Second} {
		t.Run(lease.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startCluster(t, scenario{linkDelay: ms, fsync: ms, timeout: 4 * time.Second, lease: lease})
				require.NoError(t, c.leader.Apply(nil, 0).Error())
				for _, host := range hosts[1:] {
					c.network.SetLinks(simnet.Link{Partitioned: true},
						simnet.Route{From: hosts[0], To: host}, simnet.Route{From: host, To: hosts[0]})
				}

				start := time.Now()
				for c.leader.State() == raft.Leader && time.Since(start) < time.Minute {
					time.Sleep(10 * ms)
				}
				t.Logf("stepped down after %v", time.Since(start))
				assert.InEpsilon(t, lease, time.Since(start), 0.1)

				// The cluster comes to rest before it is shut down.
				c.network.Heal()
				time.Sleep(time.Minute)
			})
		})
	}
}
