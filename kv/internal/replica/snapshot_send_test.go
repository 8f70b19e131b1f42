package replica

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
)

// installSnapshot completes the transfer to a slow follower, which still receives no entries.
func (c *slowCluster) installSnapshot(id uint64) {
	c.t.Helper()
	c.inFlight = append(c.inFlight, &raftpb.Message{
		Type:     raftpb.MsgSnap.Enum(),
		From:     &c.lead.id,
		To:       &id,
		Term:     new(c.lead.core.term),
		Snapshot: &raftpb.Snapshot{Metadata: MetadataOf(c.lead.core.snapshots.transfers[id].view)},
	})
	c.deliver(0)
	c.run(2, 0)
	require.Nil(c.t, c.lead.core.snapshots.transfers[id].view, "an acknowledged snapshot is kept in memory")
}

// newBackloggedCluster returns a cluster whose node 3 has installed a snapshot at the returned index,
// and lacks more than Config.LogSize of the entries after it.
func newBackloggedCluster(t *testing.T) (*slowCluster, uint64) {
	t.Helper()
	c := newSlowCluster(t, 3, 3)
	c.startTransfers()
	index := c.lead.core.applied
	c.lead.core.cfg.LogSize = 2000
	c.run(20, 1)
	c.installSnapshot(3)
	require.Equal(t, index, c.lead.compactedIndex())
	return c, index
}

func TestBacklogAfterASnapshotIsReleased(t *testing.T) {
	for name, release := range map[string]func(*slowCluster){
		"caught up": func(c *slowCluster) {
			c.slow = nil
			c.run(c.electionTicks, 0)
		},
		"dead": func(c *slowCluster) {
			c.partitioned = 3
			c.run(int(c.lead.cfg.SnapshotResumeWindow/c.lead.cfg.Tick)+2, 0)
		},
		"too slow":        func(c *slowCluster) { c.run(30, 1) },
		"short of memory": func(c *slowCluster) { c.lead.abandon(1) },
	} {
		t.Run(name, func(t *testing.T) {
			c, index := newBackloggedCluster(t)
			release(c)
			assert.Greater(t, c.lead.compactedIndex(), index)
			assert.NotEqual(t, index, c.lead.core.snapshots.transfers[3].index)
		})
	}
}

func TestUnconditionalCompactionDisregardsFollowers(t *testing.T) {
	const writes = 15 // which exceed each of the limits, but not the usual hard limit
	for name, limit := range map[string]func(*Config){
		"entries": func(c *Config) { c.LogEntries = 8 },
		"size":    func(c *Config) { c.LogEntries, c.LogSize = 1000, 1500 },
	} {
		for _, isUnconditional := range []bool{false, true} {
			for _, hasTransfer := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s,unconditional=%t,transfer=%t", name, isUnconditional, hasTransfer), func(t *testing.T) {
					c := newSlowCluster(t, 3, 3)
					leader := c.lead.core
					isAbandoned := false
					c.lead.cfg.AbandonSnapshot = func(uint64) { isAbandoned = true }
					if hasTransfer {
						c.startTransfers()
					}
					needed := leader.applied + 1
					limit(&leader.cfg)
					leader.cfg.CompactsUnconditionally = isUnconditional
					c.run(writes, 1)
					assert.Equal(t, isUnconditional, c.lead.compactedIndex() >= needed)
					assert.Equal(t, isUnconditional, leader.compactedPast[3] == problemLogCompacted)
					if hasTransfer {
						assert.Equal(t, isUnconditional, isAbandoned)
					}
				})
			}
		}
	}
}

func TestUnconditionalCompactionDisregardsWritesInFlight(t *testing.T) {
	c := newSlowCluster(t, 3)
	leader := c.lead.core
	leader.cfg.CompactsUnconditionally = true
	c.run(5, 1)
	leader.cfg.LogSize = 2 * leader.logBytes()
	compacted := c.lead.compactedIndex()

	c.slow = []uint64{2, 3}
	c.run(40, 1)
	require.Greater(t, leader.logBytes(), leader.cfg.LogSize)
	leader.maybeCompact()
	assert.Equal(t, compacted, c.lead.compactedIndex())
}

// The second transfer starts right after the first, and outlives it.
func TestHardLimitGivesUpOnlyTheSlowestFollower(t *testing.T) {
	c := newSlowCluster(t, 5, 4, 5)
	transfers := c.lead.core.snapshots.transfers
	var abandoned []uint64
	c.lead.cfg.AbandonSnapshot = func(to uint64) { abandoned = append(abandoned, to) }
	c.partitioned = 5
	c.slow = []uint64{4}
	c.startTransfers()
	c.run(3, 1)
	c.partitioned = 0
	c.slow = []uint64{4, 5}
	c.run(3, 0)
	require.Equal(t, c.lead.core.applied, transfers[5].index, "node 5 got the older snapshot of node 4")

	c.lead.core.cfg.LogSize = 2000
	for i := 0; i < 100 && len(abandoned) == 0; i++ {
		c.run(1, 1)
	}
	assert.Equal(t, []uint64{4}, abandoned)
	assert.Equal(t, transfers[5].index, c.lead.compactedIndex())
}
