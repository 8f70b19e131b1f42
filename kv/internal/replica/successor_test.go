package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// leaders runs the load and returns the nodes that led, in order.
func (l diskLoad) leaders(t *testing.T) (ids []uint64) {
	t.Helper()
	onStep := l.onStep
	l.onStep = func(env *testCluster, at time.Duration) {
		if id := env.leader(); id != 0 && (len(ids) == 0 || ids[len(ids)-1] != id) {
			ids = append(ids, id)
		}
		if onStep != nil {
			onStep(env, at)
		}
	}
	l.run(t)
	return ids
}

// Whenever writes pause, as they do during a stall, the distant node's log is as long as any other.
func TestSuccessorIsTheNearNode(t *testing.T) {
	const s = time.Second
	for distant, near := range map[uint64]uint64{2: 3, 3: 2} {
		t.Run(fmt.Sprintf("handover to node %d", near), func(t *testing.T) {
			fsync := stallingDisks(stall{node: 1, from: 2 * s, until: 6 * s})
			assert.Equal(t, []uint64{1, near}, diskLoad{fsync: fsync, distant: distant, duration: 8 * s}.leaders(t))
		})
	}
}

func TestRemovedLeaderChoosesTheNearNode(t *testing.T) {
	const s = time.Second
	remove := func(env *testCluster, at time.Duration) {
		if at == 2*s {
			env.nodes[0].core.ChangeMembership(SetVoters([]uint64{2, 3}, true), new(changeResult).done)
		}
	}
	load := diskLoad{
		fsync:    stallingDisks(),
		distant:  2,
		isIdle:   func(at time.Duration) bool { return at > s },
		onStep:   remove,
		duration: 4 * s,
	}
	assert.Equal(t, []uint64{1, 3}, load.leaders(t))
}

// Node 2 is distant, but the only one that has not failed, although the other disks have recovered.
func TestSuccessorHasNotJustFailed(t *testing.T) {
	const s = time.Second
	fsync := stallingDisks(
		stall{node: 1, from: 1 * s, until: 5 * s},
		stall{node: 3, from: 8 * s, until: 12 * s},
		stall{node: 4, from: 15 * s, until: 19 * s},
		stall{node: 5, from: 22 * s, until: 26 * s},
	)
	assert.Equal(t, []uint64{1, 3, 4, 5, 2}, diskLoad{nodes: 5, fsync: fsync, distant: 2, duration: 27 * s}.leaders(t))
}

// An operator moves leadership back between two stalls, which says nothing against node 3.
func TestRequestedTransferIsNoFailure(t *testing.T) {
	const s = time.Second
	moveBack := func(env *testCluster, at time.Duration) {
		if at == 10*s {
			env.nodes[2].core.TransferLeadership(1, 1, func(error) {})
		}
	}
	fsync := stallingDisks(stall{node: 1, from: 1 * s, until: 5 * s}, stall{node: 1, from: 15 * s, until: 19 * s})
	load := diskLoad{fsync: fsync, distant: 2, onStep: moveBack, duration: 20 * s}
	assert.Equal(t, []uint64{1, 3, 1, 3}, load.leaders(t))
}

func TestRankCandidates(t *testing.T) {
	const ms = time.Millisecond
	candidates := []candidate{
		{Progress: Progress{ID: 2, Match: 100, SilentTicks: 4}, isCaughtUp: true, ackLatency: ms},
		{Progress: Progress{ID: 3, Match: 10}, ackLatency: ms},
		{Progress: Progress{ID: 4, Match: 20}, ackLatency: 2 * ms},
		{Progress: Progress{ID: 5, Match: 100}, isCaughtUp: true, hasFailed: true, ackLatency: ms},
		{Progress: Progress{ID: 6, Match: 100}, isCaughtUp: true, ackLatency: 60 * ms},
		{Progress: Progress{ID: 7, Match: 99, SilentTicks: 2}, isCaughtUp: true, ackLatency: 2 * ms},
		{Progress: Progress{ID: 8, Match: 100}, isCaughtUp: true, hasFailed: true, ackLatency: ms / 2},
	}
	want := []uint64{7, 6, 8, 5, 4, 3, 2}
	for i, better := range want {
		for _, worse := range want[i+1:] {
			a, b := candidates[better-2], candidates[worse-2]
			assert.Equal(t, []uint64{better, worse}, rankCandidates([]candidate{a, b}))
			assert.Equal(t, []uint64{better, worse}, rankCandidates([]candidate{b, a}))
		}
	}
}

func TestSuccessorsAreLiveVoters(t *testing.T) {
	env := formedCluster(t, 4)
	env.partitioned = 2
	for range 3 {
		env.settle()
	}
	assert.Equal(t, []uint64{3}, env.nodes[0].core.Status().Successors)
	assert.Empty(t, env.nodes[2].core.Status().Successors)
}

// A node that has just started has had no time to find a peer silent.
func TestNodeThatHasNeverRespondedIsNoSuccessor(t *testing.T) {
	env := formedCluster(t, 3)
	n := env.nodes[1]
	n.core.compactNow()
	n.restart()
	env.partitioned = 3
	env.nodes[0].core.TransferLeadership(n.id, 1, func(error) {})
	env.runWithoutTicks(nil)
	assert.Equal(t, []uint64{1}, n.core.Status().Successors)
}
