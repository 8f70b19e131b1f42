package replica

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
)

// A leader whose disk is much slower than those of a quorum of followers transfers leadership once.
// In all other cases leadership stays where it is, however slow or noisy the disks are.
func TestSlowLeaderTransfersLeadership(t *testing.T) {
	const hangs = time.Hour
	const tick = 10 * time.Millisecond
	duration := time.Minute
	if testing.Short() {
		duration = 20 * time.Second
	}
	steady := func(disks ...time.Duration) func(int) time.Duration {
		return func(node int) time.Duration { return disks[node] }
	}
	rng := rand.New(rand.NewPCG(1, 0))
	noise := func(mean time.Duration) func(int) time.Duration {
		return func(int) time.Duration { return time.Duration(rng.ExpFloat64() * float64(mean)) }
	}
	for _, test := range []struct {
		name          string
		fsync         func(node int) time.Duration
		wantTransfers int
	}{
		{name: "slow leader", fsync: steady(2*time.Second, 0, 0), wantTransfers: 1},
		{
			name: "intermittently slow leader",
			fsync: func(node int) time.Duration {
				return time.Duration(1-min(node, 1)) * time.Duration(rng.IntN(2)) * time.Second
			},
			wantTransfers: 1,
		},
		{name: "frozen leader", fsync: steady(hangs, 0, 0), wantTransfers: 1},
		{name: "two slow nodes", fsync: steady(2*time.Second, 2*time.Second, 0)},
		{name: "all nodes slow", fsync: steady(2*time.Second, 2*time.Second, 2*time.Second)},
		{name: "slower leader below the threshold", fsync: steady(80*time.Millisecond, 0, 0)},
		{name: "leader only twice as slow", fsync: steady(2*time.Second, time.Second, time.Second)},
		{name: "all nodes noisy", fsync: noise(50 * time.Millisecond)},
		{name: "all nodes very noisy", fsync: noise(500 * time.Millisecond)},
	} {
		t.Run(test.name, func(t *testing.T) {
			env := newTestCluster(t, 3, 200, 1) // the election timeout is 2s
			env.form()
			terms := len(env.leaders)
			var due [3]time.Time
			var batch [3]int // number of appends that each node's current fsync covers
			for range duration / tick {
				env.now = env.now.Add(tick)
				for i, n := range env.nodes {
					n.core.Tick()
					n.advance()
					if len(n.appends) > 0 && batch[i] == 0 {
						batch[i] = len(n.appends)
						due[i] = env.now.Add(test.fsync(i))
					}
					for ; batch[i] > 0 && !env.now.Before(due[i]); batch[i]-- {
						n.append()
					}
					for len(n.applies) > 0 {
						n.apply()
					}
				}
				for len(env.inFlight) > 0 {
					env.deliver(0)
				}
				if leader := env.leader(); leader > 0 && len(env.pendingWaiters) == 0 {
					env.nodes[leader-1].propose(1)
				}
			}
			assert.Equal(t, test.wantTransfers, len(env.leaders)-terms, "leaders by term: %v", env.leaders)
		})
	}
}

// A leader whose disk freezes steps down within a few election timeouts, even if it has only just
// received leadership. Its writes in flight complete at that point, and the other nodes accept new
// writes.
func TestFrozenLeaderStepsDown(t *testing.T) {
	const electionTimeout = time.Second
	for name, leader := range map[string]uint64{"after an election": 1, "after a transfer": 2} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var disks []*testWAL
				_, all := startReplicas(t, 3, func(c *Config) {
					disks = append(disks, newTestWAL(t))
					c.WAL = disks[len(disks)-1]
					c.SnapshotThreshold = 1 << 30
					c.Tick = electionTimeout / time.Duration(c.ElectionTicks)
				})
				formCluster(t, all)
				_, err := all[0].TransferLeadership(t.Context(), leader)
				require.NoError(t, err)
				frozen := all[leader-1]
				_, err = put(frozen, "key", "before")
				require.NoError(t, err)

				disks[leader-1].stalled.Store(true)
				t.Cleanup(func() { close(disks[leader-1].resume) })
				inFlight := make(chanWaiter, 1)
				require.NoError(t, frozen.Submit([]Write{newPut("key", []byte("in flight"), inFlight)}))
				time.Sleep((stallTimeouts + 1) * electionTimeout)

				next := frozen.Leader()
				require.NotContains(t, []uint64{0, leader}, next, "another node must have become leader")
				require.Len(t, inFlight, 1, "results of the write in flight")
				assert.ErrorIs(t, (<-inFlight).err, ErrUnknownOutcome)
				value, err := read(all[next-1], "key")
				require.NoError(t, err)
				assert.Equal(t, "in flight", value, "the followers had committed the write")
				_, err = put(all[next-1], "key", "after")
				assert.NoError(t, err)
			})
		})
	}
}

// A former leader that receives its successor's heartbeats but none of its entries must not keep
// its clients waiting forever.
func TestFormerLeaderBoundsItsWaitForOutcomes(t *testing.T) {
	env := formedCluster(t, 3)
	former := env.nodes[0]
	former.propose(1)
	env.tickDropping(raftpb.MsgApp)
	env.nodes[1].stepTimeoutNow(former.core.term)
	timeout := former.core.cfg.ElectionTicks
	for range 2 * timeout {
		env.tickDropping(raftpb.MsgApp)
	}
	require.EqualValues(t, 2, former.core.leader)
	require.Len(t, env.pendingWaiters, 1, "writes that are still waiting for a definite outcome")

	for range (maxOutcomeTimeouts - 1) * timeout {
		env.tickDropping(raftpb.MsgApp)
	}
	assert.Empty(t, env.pendingWaiters)
	assert.Equal(t, 1, env.unknown)
}
