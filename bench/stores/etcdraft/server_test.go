package etcdraft

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// These tests check each mechanism of behavior=etcd by arithmetic.

const asEtcd = "--set behavior=etcd --set PreVote=true --disk-delay-p99 0 --keys 10 "

// A write waits for the fsync in progress, for its own, and for the one that its acknowledgments have just missed. A
// plain service applies it only after a fourth.
func TestServerAppliesBeforeItsNextFsync(t *testing.T) {
	skipIfShort(t)
	const load = "--disk-delay 2ms --link-delay 100us -c 32 -d 300ms"
	assert.InEpsilon(t, 3*2e6, simulate(t, asEtcd+load).metric(t, "p50-latency-ns"), 0.05)
}

func TestServerAppliesNothingDuringACommit(t *testing.T) {
	skipIfShort(t)
	const load = "--disk-delay 20ms --link-delay 1ms -c 1 -d 3s"
	const writesPerCycle, cycleS = 5, 0.1 + 2*0.020
	assert.InEpsilon(t, writesPerCycle/cycleS, simulate(t, asEtcd+load).metric(t, "ops/s"), 0.05)
}

func TestServerWritesEachValueTwice(t *testing.T) {
	skipIfShort(t)
	const load = "--disk-bandwidth 1MB/s --value-size 10kB -c 32 -d 10s --set ElectionTick=100"
	assert.InEpsilon(t, 1e6/(2*10e3), simulate(t, asEtcd+load).metric(t, "ops/s"), 0.1)
}

func TestServerRedialsAtOnce(t *testing.T) {
	skipIfShort(t)
	run := simulate(t, asEtcd+"--rate 5 -d 22s", "--events", "kill follower at 0s; restart killed at 20s")
	assert.Less(t, run.metric(t, "catch-up-s"), 0.25)
}

// TCP's timeout of 210 ms has doubled seven times after 26.9 s. It starts with the first put in the partition, which
// random arrivals could delay.
func TestServerWaitsForTCP(t *testing.T) {
	skipIfShort(t)
	const load = "--link-delay 5ms --rate 10 --arrivals even -d 30s"
	run := simulate(t, asEtcd+load, "--events", "partition follower at 0s for 22s")
	assert.InDelta(t, 26.9-22, run.metric(t, "catch-up-s"), 0.5)
}

// The store has only 2 kB, but its history takes longer to send than the retained log lasts.
func TestServerSendsOneSnapshotWithItsHistory(t *testing.T) {
	skipIfShort(t)
	const load = "--verify --value-size 200 --link-bandwidth 80kB/s --rate 60 --arrivals even -d 11s" +
		" --set snapshot-catchup-entries=10"
	run := simulate(t, asEtcd+load, "--events", "kill follower at 3s; restart killed at 7s")
	run.requireVerified(t)
	assert.Equal(t, 1, strings.Count(string(run.read(t, "logs/v01-r1.log")), "sent snapshot"))
	assert.Greater(t, run.metric(t, "catch-up-s"), 7*60*200/80e3)
}

func TestServerIsBehindAfter5000Entries(t *testing.T) {
	s := newServer(&node{})
	s.node.status.Applied = 100
	s.committed.Store(5100)
	assert.False(t, s.isBehind())
	s.committed.Store(5101)
	assert.True(t, s.isBehind())
}

func TestBackendWritesWholeLeaves(t *testing.T) {
	var b backend
	var syncs []int
	commit := func(puts, size int) (growth int) {
		syncs = nil
		for range puts {
			b.put(size - elementOverhead)
		}
		return b.commit(func(size int) { syncs = append(syncs, size) })
	}

	assert.Equal(t, 3*pageSize, commit(12, 1100), "three elements fit into a page")
	assert.Equal(t, []int{3*pageSize + 3*1100, pageSize}, syncs)
	assert.Zero(t, commit(1, 1100))
	assert.Equal(t, []int{4 * 1100, pageSize}, syncs, "the last leaf is written again")
	assert.Zero(t, commit(0, 0))
	assert.Empty(t, syncs)
}
