package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
)

// commitWithout commits count entries on the first node, while one of its followers gets no messages.
// No time passes, so the leader takes that follower for slow rather than dead.
func (env *testCluster) commitWithout(slow *testNode, count int) {
	env.partitioned = slow.id
	for range count {
		env.nodes[0].propose(1)
		env.runWithoutTicks(nil)
	}
	env.partitioned = 0
}

// runWithoutTicks runs all nodes until they are idle. It stops early, and reports true, if the next
// message to deliver is one that stopAt selects.
func (env *testCluster) runWithoutTicks(stopAt func(*raftpb.Message) bool) bool {
	for {
		for _, n := range env.nodes {
			n.runUntilIdle()
		}
		if len(env.inFlight) == 0 {
			return false
		}
		if stopAt != nil && stopAt(env.inFlight[0]) {
			return true
		}
		env.deliver(0)
	}
}

// compactedIndex returns the index of the last entry that the node has discarded.
func (n *testNode) compactedIndex() uint64 {
	first, _ := n.log.FirstIndex()
	return first - 1
}

// A leader whose memory is full applies nothing, so compaction must not wait for that.
func TestLogIsCompactedWithoutNewEntries(t *testing.T) {
	env := formedCluster(t, 3)
	leader := env.nodes[0]
	env.commitWithout(env.nodes[2], 20)
	applied := leader.core.applied
	require.Less(t, leader.compactedIndex(), applied-leader.cfg.LogEntries)

	env.settle()
	env.settle()
	require.Equal(t, applied, leader.core.applied)
	assert.Equal(t, applied-leader.cfg.LogEntries, leader.compactedIndex())
}

func TestPressureReleasesTheLogOfSlowFollowersLast(t *testing.T) {
	env := formedCluster(t, 3)
	leader := env.nodes[0]
	follower := env.nodes[1]
	slow := env.nodes[2]
	env.commitWithout(slow, 5)

	require.True(t, follower.core.ReleaseUnneededLog())
	assert.Equal(t, follower.core.applied, follower.compactedIndex(), "a follower needs no applied entries")
	assert.False(t, follower.core.ReleaseUnneededLog())

	require.True(t, leader.core.ReleaseUnneededLog())
	assert.Equal(t, slow.core.applied, leader.compactedIndex())
	size := int64(leader.core.logBytes())
	assert.False(t, leader.abandon(size+1).Released, "the follower needs a snapshot although that cannot help")

	require.Equal(t, Abandoned{Released: true}, leader.abandon(size), "appends that were just sent are spared")
	assert.Equal(t, leader.core.applied, leader.compactedIndex())
	assert.Equal(t, map[uint64]string{slow.id: problemLogReleased}, leader.core.compactedPast)

	env.settle()
	env.settle()
	assert.Equal(t, leader.store.View().Hash(), slow.store.View().Hash())
	assert.Empty(t, leader.core.compactedPast)
}

// A leader that rejects writes sends no further appends, which would replace the old ones.
func TestEffectsDoNotKeepSentMessages(t *testing.T) {
	messages := []*raftpb.Message{{}}
	eff := effects{messages: messages}
	eff.reset()
	assert.Nil(t, messages[0])
}

func TestPressureReleasesASnapshotThatNoFollowerReceives(t *testing.T) {
	c := newSlowCluster(t, 3, 3)
	leader := c.lead.core
	c.startTransfers()
	c.run(1, 1)
	leader.compactNow() // takes a newer snapshot than the one that node 3 receives
	c.run(1, 1)
	assert.True(t, leader.ReleaseUnneededLog())
	assert.Nil(t, leader.snapshots.view)
}

// The store is ahead of the log, which the snapshot is about to replace.
func TestPressureSparesAStaleLog(t *testing.T) {
	n := installingFollower(t, "async")
	n.apply()
	assert.False(t, n.core.ReleaseUnneededLog())
}

func TestPressureReleasesTheLogOfAFollower(t *testing.T) {
	env := formedCluster(t, 3)
	assert.Equal(t, Abandoned{Released: true}, env.nodes[1].abandon(0))
}

// A new node needs a snapshot anyway, so no advice about limits would help it.
func TestCompactionIsNotBlamedForTheFirstSnapshot(t *testing.T) {
	env := formedCluster(t, 3)
	leader := env.nodes[0]
	require.True(t, leader.core.ReleaseUnneededLog())
	env.partitioned = 4
	leader.core.ChangeMembership(AddLearner(env.addNode().member()), new(changeResult).done)
	env.runWithoutTicks(nil)
	require.True(t, leader.abandon(0).Released)
	assert.Empty(t, leader.core.compactedPast)
}
