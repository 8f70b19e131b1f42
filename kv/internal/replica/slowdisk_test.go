package replica

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

// A leader with a much slower disk than a majority of the others hands over once. Otherwise nobody
// hands over, however slow or noisy the disks are.
func TestSlowLeaderTransfersLeadership(t *testing.T) {
	const hangs = time.Hour
	steady := func(disks ...time.Duration) func(int) time.Duration {
		return func(node int) time.Duration { return disks[node] }
	}
	rng := rand.New(rand.NewPCG(1, 0))
	noise := func(mean time.Duration) func(int) time.Duration {
		return func(int) time.Duration { return time.Duration(rng.ExpFloat64() * float64(mean)) }
	}
	for _, test := range []struct {
		name  string
		fsync func(node int) time.Duration
		moves int
	}{
		{"the leader's is slow", steady(2*time.Second, 0, 0), 1},
		{"the leader's is slow now and then", func(node int) time.Duration {
			return time.Duration(1-min(node, 1)) * time.Duration(rng.IntN(2)) * time.Second
		}, 1},
		{"the leader's hangs", steady(hangs, 0, 0), 1},
		{"two are slow", steady(2*time.Second, 2*time.Second, 0), 0},
		{"all are slow", steady(2*time.Second, 2*time.Second, 2*time.Second), 0},
		{"the leader's is slower, and good enough", steady(80*time.Millisecond, 0, 0), 0},
		{"the leader's is twice as slow", steady(2*time.Second, time.Second, time.Second), 0},
		{"all are noisy", noise(50 * time.Millisecond), 0},
		{"all are very noisy", noise(500 * time.Millisecond), 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			env := newTestCluster(t, 3, 200, 1) // an election timeout of 2 s
			env.form()
			terms := len(env.leaders)
			var due [3]time.Time
			var batch [3]int // appends that the fsync under way makes durable
			for range 6000 { // one minute
				env.now = env.now.Add(10 * time.Millisecond)
				for i, n := range env.nodes {
					n.core.Tick()
					n.advance()
					if len(n.appends) > 0 && batch[i] == 0 {
						batch[i], due[i] = len(n.appends), env.now.Add(test.fsync(i))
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
			assert.Equal(t, test.moves, len(env.leaders)-terms, "leaders by term: %v", env.leaders)
		})
	}
}

// A leader whose disk freezes steps down within a few election timeouts, even if it has only just been given
// leadership. Its writes in flight end then too, and the other nodes accept writes.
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
				command := kv.Command{Kind: kv.KindPut, Key: []byte("key"), Value: []byte("in flight")}
				require.NoError(t, frozen.Submit([]Write{{Command: command, Waiter: inFlight}}))
				time.Sleep((stallTimeouts + 1) * electionTimeout)

				next := frozen.Leader()
				require.NotContains(t, []uint64{0, leader}, next, "the leader")
				require.Len(t, inFlight, 1, "results of the write in flight")
				assert.ErrorIs(t, (<-inFlight).err, ErrUnknownOutcome)
				value, err := read(all[next-1], "key")
				require.NoError(t, err)
				assert.Equal(t, "in flight", value, "the others had committed it")
				_, err = put(all[next-1], "key", "after")
				assert.NoError(t, err)
			})
		})
	}
}

// A former leader that receives the heartbeats of its successor, but none of its entries, does not keep its clients
// waiting for ever.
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
	require.Len(t, env.pendingWaiters, 1, "writes that still wait for their true outcome")

	for range (maxOutcomeTimeouts - 1) * timeout {
		env.tickDropping(raftpb.MsgApp)
	}
	assert.Empty(t, env.pendingWaiters)
	assert.Equal(t, 1, env.unknown)
}
