package presettest

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

// These tests check the ways in which the elections of a library differ from those of its preset. The
// presets and docs/tuning.md state them.

// holdsElection reports whether the events cause an election. The same node may win it again, but it has
// then failed the puts that were waiting.
func holdsElection(t *testing.T, subject, events string) bool {
	t.Helper()
	const load = " --link-delay 5ms --disk-delay 1ms -c 8 --keys 10 --warmup 1s -d 12s"
	trial := simulate(t, 1, subject+load, events)[0]
	_, failed := trial.Counts(results.AllOperations)
	return trial.LeaderChangedInWindow() || failed > 0
}

// The stalls last five times the default timeouts.
func TestStalledDiskCausesNoElectionInHashicorp(t *testing.T) {
	const leader = "stall-disk leader at 1s for 5s"
	assert.False(t, holdsElection(t, hashicorpTarget, leader))
	assert.False(t, holdsElection(t, hashicorpTarget, "stall-disk 2 at 1s for 5s; stall-disk 3 at 1s for 5s"))
	assert.True(t, holdsElection(t, hashicorpPreset, leader))
}

// The partitions end before a follower's timeout of 4 s, so only the lease can depose the leader.
func TestPartitionedLeaderStepsDownAfterItsLease(t *testing.T) {
	const (
		shortLease = hashicorpTarget + " --set heartbeat-timeout=4s --set leader-lease-timeout=500ms"
		longLease  = hashicorpTarget + " --set heartbeat-timeout=4s --set leader-lease-timeout=2s"
	)
	assert.False(t, holdsElection(t, shortLease, "partition leader at 1s for 400ms"))
	assert.True(t, holdsElection(t, shortLease, "partition leader at 1s for 600ms"))
	assert.False(t, holdsElection(t, longLease, "partition leader at 1s for 1800ms"))
	assert.True(t, holdsElection(t, longLease, "partition leader at 1s for 2200ms"))
	assert.False(t, holdsElection(t, hashicorpPreset+" --election-ticks 40", "partition leader at 1s for 2200ms"))
}

// raftkv cannot turn PreVote off.
func TestReturningFollowerDeposesTheLeaderWithoutPreVote(t *testing.T) {
	const partition = "partition follower at 1s for 5s"
	assert.True(t, holdsElection(t, etcdRaftTarget, partition))
	assert.False(t, holdsElection(t, etcdRaftTarget+" --set pre-vote=true", partition))
	assert.False(t, holdsElection(t, etcdRaftPreset, partition))
}
