package replica

import (
	"io"
	"slices"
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

// offerSnapshot ticks the first node until it sends a MsgSnap, which is not delivered.
func (env *testCluster) offerSnapshot() *raftpb.Message {
	env.t.Helper()
	for range 10 {
		env.nodes[0].core.Tick()
		if env.runWithoutTicks(func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgSnap }) {
			m := env.inFlight[0]
			env.inFlight = slices.Delete(env.inFlight, 0, 1)
			return m
		}
	}
	env.t.Fatal("no snapshot was sent")
	return nil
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
	assert.False(t, leader.core.ReleaseLog(size+1), "the follower needs a snapshot although that cannot help")

	require.True(t, leader.core.ReleaseLog(size))
	assert.Equal(t, leader.core.applied, leader.compactedIndex())
	assert.Equal(t, map[uint64]string{slow.id: problemLogReleased}, leader.core.compactedPast)

	env.settle()
	env.settle()
	assert.Equal(t, leader.store.View().Hash(), slow.store.View().Hash())
	assert.Empty(t, leader.core.compactedPast)
}

func TestPressureSparesASnapshotThatIsBeingSent(t *testing.T) {
	for _, test := range []struct {
		name        string
		progress    func(leader *core, to, index uint64)
		wantView    bool
		wantEntries bool
	}{
		{name: "not accepted", progress: func(*core, uint64, uint64) {}},
		{name: "being sent", progress: (*core).SnapshotAccepted, wantView: true, wantEntries: true},
		{name: "interrupted", progress: func(leader *core, to, index uint64) {
			leader.SnapshotAccepted(to, index)
			leader.ReportSnapshot(to, false)
		}},
		{name: "waiting for a retry", progress: func(leader *core, to, index uint64) {
			leader.SnapshotAccepted(to, index)
			leader.ReportSnapshotBackoff(to)
		}},
		{name: "sent", wantEntries: true, progress: func(leader *core, to, index uint64) {
			leader.SnapshotAccepted(to, index)
			leader.ReportSnapshot(to, true)
		}},
		{name: "sent long ago", progress: func(leader *core, to, index uint64) {
			leader.SnapshotAccepted(to, index)
			leader.ReportSnapshot(to, true)
			leader.ticks += leader.snapshots.resumeWindowTicks() + 1
			leader.snapshots.expireTransfers()
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			env := formedCluster(t, 3)
			leader := env.nodes[0]
			slow := env.nodes[2]
			env.commitWithout(slow, 5)
			require.True(t, leader.core.ReleaseLog(0))
			index := env.offerSnapshot().GetSnapshot().GetMetadata().GetIndex()
			env.commitWithout(slow, 5)

			test.progress(leader.core, slow.id, index)
			leader.core.ReleaseUnneededLog()
			leader.core.ReleaseLog(0)
			assert.Equal(t, test.wantView, leader.core.snapshots.view != nil, "whether the view is kept")
			assert.Equal(t, test.wantView, leader.core.Status().HoldsSnapshot)
			assert.Equal(t, test.wantEntries, leader.compactedIndex() <= index, "whether the entries after it are kept")
		})
	}
}

// The transport asks for the contents only after the recipient has accepted the snapshot.
func TestWritingASnapshotMarksItAsBeingSent(t *testing.T) {
	env := formedCluster(t, 3)
	leader := env.nodes[0]
	env.commitWithout(env.nodes[2], 5)
	leader.core.ReleaseLog(0)
	source, err := leader.OpenSnapshot(env.offerSnapshot())
	require.NoError(t, err)
	leader.advance()
	require.False(t, leader.core.snapshots.isSending())

	_, err = source.WriteTo(io.Discard)
	require.NoError(t, err)
	leader.advance()
	assert.True(t, leader.core.snapshots.isSending())
}
