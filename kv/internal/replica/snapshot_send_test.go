package replica

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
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

func TestWhenASnapshotIsReused(t *testing.T) {
	for name, tt := range map[string]struct {
		isOffered, isOutdated, isCompacted bool
		wantErr                            error
	}{
		"for a second follower, if the store has not changed": {isOffered: true},
		"for the first one, or none would start under load":   {isOutdated: true},
		"not if the second would inherit a backlog": {
			isOffered: true, isOutdated: true, wantErr: raft.ErrSnapshotTemporarilyUnavailable,
		},
		"not if the log no longer continues from it": {
			isOutdated: true, isCompacted: true, wantErr: raft.ErrSnapshotTemporarilyUnavailable,
		},
	} {
		n := bootstrappedCluster(t, 1).nodes[0]
		n.core.compactNow()
		n.runUntilIdle()
		if tt.isOffered {
			n.core.snapshots.startTransfer(&raftpb.Message{To: new(uint64(2))})
		}
		if tt.isOutdated {
			n.propose(1)
			n.runUntilIdle()
		}
		if tt.isCompacted {
			n.core.compact(n.core.applied, problemLogCompacted)
		}
		_, err := n.core.snapshots.Snapshot()
		assert.ErrorIs(t, err, tt.wantErr, name)
	}
}

// The log retains the entries after the snapshot for as long as the transfer lasts.
func TestWhenATransferEnds(t *testing.T) {
	const window = 5 // in ticks
	fail := func(c *slowCluster) { c.lead.core.snapshots.finishSending(3) }
	for name, tt := range map[string]struct {
		run     func(*slowCluster)
		wantEnd bool
	}{
		"when the follower has been gone for the resume window": {wantEnd: true, run: func(c *slowCluster) {
			c.partitioned = 3
			fail(c)
			c.run(window+1, 0)
		}},
		"when the follower has been removed": {wantEnd: true, run: func(c *slowCluster) {
			c.lead.core.ChangeMembership(RemoveNode(3), new(changeResult).done)
			fail(c)
			c.run(window+1, 0)
		}},
		"not while the follower responds": {run: func(c *slowCluster) {
			fail(c)
			c.run(window+1, 0)
		}},
		"not while the transport is sending": {run: func(c *slowCluster) {
			c.partitioned = 3
			c.run(4*window, 0)
		}},
		"not just after a long attempt has failed": {run: func(c *slowCluster) {
			c.partitioned = 3
			c.run(4*window, 0)
			fail(c)
			c.run(1, 0)
		}},
		"not before the follower has caught up": {run: func(c *slowCluster) {
			c.run(c.electionTicks, 1)
			c.installSnapshot(3)
		}},
		"not while it lacks many of the latest entries": {run: func(c *slowCluster) {
			c.run(c.electionTicks-int(c.lead.core.ticks)%c.electionTicks, 0) // until the applied index is sampled
			c.lead.core.cfg.LogSize = 2000
			c.run(1, 40)
			c.installSnapshot(3)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newSlowCluster(t, 3, 3)
			c.startTransfers()
			c.lead.core.cfg.SnapshotResumeWindow = window * c.lead.cfg.Tick
			tt.run(c)
			assert.Equal(t, tt.wantEnd, len(c.lead.core.snapshots.transfers) == 0)
		})
	}
}

// A leader that steps down may well be elected again, and its followers can then resume.
func TestWhenTheTransportIsToldToAbandonASnapshot(t *testing.T) {
	depose := func(c *slowCluster) { c.lead.core.Step(heartbeatTo(c.lead, 2, c.lead.core.term+1)) }
	for name, tt := range map[string]struct {
		run  func(*slowCluster)
		want []uint64
	}{
		"when another node leads": {run: depose, want: []uint64{3}},
		"not if it has stopped sending": {run: func(c *slowCluster) {
			c.lead.core.ReportSnapshot(3, false)
			depose(c)
		}},
		"not if the follower has it": {run: func(c *slowCluster) {
			c.lead.core.Step(&raftpb.Message{
				Type: raftpb.MsgAppResp.Enum(), From: new(uint64(3)), Term: new(c.lead.core.term), Index: new(c.lead.core.applied),
			})
			c.lead.core.cfg.LogSize = 1 // so that the transfer goes on
			c.lead.propose(1)
			c.lead.runUntilIdle()
			c.lead.core.snapshots.updateTransfers()
			depose(c)
		}},
		"not if the node is elected again": {run: func(c *slowCluster) {
			c.lead.core.stepDown()
			c.lead.runUntilIdle()
			c.lead.core.Step(&raftpb.Message{
				Type: raftpb.MsgTimeoutNow.Enum(), From: new(uint64(2)), Term: new(c.lead.core.term),
			})
			c.lead.advance()
			c.deliverOnly(raftpb.MsgVote, raftpb.MsgVoteResp)
			require.Equal(c.t, raft.StateLeader, c.lead.core.role)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newSlowCluster(t, 3, 3)
			c.startTransfers()
			var abandoned []uint64
			c.lead.cfg.AbandonSnapshot = func(to uint64) { abandoned = append(abandoned, to) }
			tt.run(c)
			c.lead.advance()
			assert.Equal(t, tt.want, abandoned)
		})
	}
}

func TestSnapshotThatIsNotBeingSentIsNotHeld(t *testing.T) {
	c := newSlowCluster(t, 3, 3)
	c.startTransfers()
	c.run(3, 1)
	require.True(t, c.lead.HoldsSnapshot())
	c.installSnapshot(3)
	assert.False(t, c.lead.HoldsSnapshot())
}
