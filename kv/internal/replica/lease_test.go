package replica

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/internal/testutil"
	"raftlab/kv"
	"raftlab/kv/internal/storage"
)

// stepDuration is the duration of a step in the random walk. It is short enough that tickers
// are often late, and long enough that nodes handle most ticks.
const stepDuration = 250 * time.Microsecond

// time returns the time on the node's clock. It runs up to 9 % faster or slower than
// that of another node.
func (n *testNode) time() time.Time {
	start := time.Unix(1700000000, 0)
	passed := n.env.now.Sub(start)
	return start.Add(passed * time.Duration(94+3*n.id) / 100)
}

// tickDue ticks n or the next node with a due ticker, and returns it. If no ticker is
// due, it returns n. Like a time.Ticker, each node keeps one late tick and drops the
// others.
func (env *testCluster) tickDue(n *testNode) *testNode {
	for i := range env.nodes {
		due := env.nodes[(int(n.id)+i-1)%len(env.nodes)]
		fired := due.time().UnixNano() / int64(due.core.cfg.Tick)
		if fired > due.lastTick {
			due.lastTick = fired
			due.core.Tick()
			return due
		}
	}
	return n
}

func (env *testCluster) leaseReads() (n uint64) {
	for _, node := range env.nodes {
		n += node.core.counters.LeaseReads
	}
	return n
}

// A restarted node keeps its promise, although it has forgotten its leader.
func TestRestartKeepsThePromise(t *testing.T) {
	env := formedCluster(t, 3)
	old, candidate := env.nodes[1], env.nodes[2]
	core, err := newCore(old.core.cfg, old.log, old.store.State(), old.store.Membership(), env.now)
	require.NoError(t, err)
	request := func() (granted bool) {
		old.core = core
		term, last := candidate.core.term+1, candidate.store.State()
		core.Step(&raftpb.Message{
			Type: raftpb.MsgPreVote.Enum(), From: new(uint64(3)), To: new(uint64(2)),
			Term: &term, Index: &last.Index, LogTerm: &last.Term,
		})
		old.runUntilIdle()
		for _, m := range env.inFlight {
			granted = granted || m.GetType() == raftpb.MsgPreVoteResp && !m.GetReject()
		}
		env.inFlight = nil
		return granted
	}
	for tick := range core.cfg.ElectionTicks {
		require.False(t, request(), "it votes %d ticks after its start", tick)
		core.Tick()
		old.runUntilIdle()
	}
	require.True(t, request(), "it never votes again")
}

// When a leader is cut off, it answers lease reads until its lease ends. No other node
// leads before that, not even with a shorter election timeout.
func TestPartitionedLeaderLease(t *testing.T) {
	for _, times := range []int{1, 5} {
		t.Run(fmt.Sprint(times), func(t *testing.T) { testPartitionedLeaderLease(t, times) })
	}
}

// testPartitionedLeaderLease gives the leader an election timeout that many times as long.
func testPartitionedLeaderLease(t *testing.T, times int) {
	synctest.Test(t, func(t *testing.T) {
		n, all := startReplicas(t, 3, func(c *Config) {
			if c.ID == 1 {
				c.ElectionTicks *= times
			}
		})
		formCluster(t, all)
		old := all[0]
		_, err := put(old, "key", "old")
		require.NoError(t, err)
		// Under steady use, few rounds keep the lease.
		before := counters(t, old)
		for range 1000 {
			got, _, err := leaseRead(old, "key")
			require.NoError(t, err, "a lease read gets %q", got)
			require.Equal(t, "old", got, "a lease read gets %q", got)
			time.Sleep(time.Millisecond)
		}
		after := counters(t, old)
		rounds, fallbacks := after.ReadRounds-before.ReadRounds, after.LeaseFallbacks-before.LeaseFallbacks
		if reads := after.LeaseReads - before.LeaseReads; fallbacks > 2 || reads+fallbacks != 1000 || rounds > 50 {
			t.Fatalf("1000 reads in 1 s: %d under the lease, %d not, %d rounds", reads, fallbacks, rounds)
		}

		n.partition(1)
		cut := time.Now()
		overwritten := make(chan time.Time, 1)
		go func() {
			for {
				for _, r := range all[1:] {
					if _, err := put(r, "key", "new"); err == nil {
						overwritten <- time.Now()
						return
					}
				}
				time.Sleep(time.Millisecond)
			}
		}()
		var last time.Time
		for {
			_, now, err := leaseRead(old, "key")
			if err != nil && !errors.Is(err, ErrNotLeader) && !errors.Is(err, ErrNoLeader) {
				t.Fatal(err)
			}
			if !now {
				break
			}
			last = time.Now()
			time.Sleep(100 * time.Microsecond)
		}
		over := <-overwritten
		if last.Sub(cut) < 20*time.Millisecond || !last.Before(over) {
			t.Fatalf("the last lease read was answered %s after the cut, the first write of another leader %s", last.Sub(cut), over.Sub(cut))
		}
		// It never answers lease reads again, even while it still believes that it leads.
		for range 300 {
			if got, now, _ := leaseRead(old, "key"); now {
				t.Fatalf("the old leader answers %q %s after another leader's write", got, time.Since(over))
			}
			time.Sleep(time.Millisecond)
		}
	})
}

// An idle leader does not renew its lease.
func TestLeaseIsRenewedOnDemand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, all := startReplicas(t, 3, nil)
		formCluster(t, all)
		_, _, err := leaseRead(all[0], "key")
		require.NoError(t, err)
		time.Sleep(time.Second)
		before := counters(t, all[0])
		time.Sleep(time.Second)
		if after := counters(t, all[0]); after.ReadRounds != before.ReadRounds {
			t.Fatalf("%d rounds in a second without reads", after.ReadRounds-before.ReadRounds)
		}
		_, _, err = leaseRead(all[1], "key")
		require.ErrorIs(t, err, ErrNotLeader, "a follower answers a lease read with %v", err)
	})
}

// A lease read waits until the leader has applied everything that a follower may have
// applied, on the fast path too.
func TestLeaseReadWaitsForCommittedEntries(t *testing.T) {
	r := &Replica{core: &core{startTime: time.Now()}}
	r.leaseExpiry.Store(int64(time.Hour))
	r.committed.Store(7)
	for _, tt := range []struct {
		applied uint64
		held    bool
	}{{6, false}, {7, true}, {8, true}} {
		r.applied.Store(tt.applied)
		assert.Equal(t, tt.held, r.canServeLeaseRead(), "with %d applied of 7: %v", tt.applied, !tt.held)
	}
	r.leaseExpiry.Store(int64(time.Since(r.core.startTime)))
	assert.False(t, r.canServeLeaseRead(), "held after its end")
}

// Lease reads rely on the index that the store has applied, not on the index of a task
// under way. The test uses an entry that fails to apply.
func TestLeaseIsNotAheadOfTheStore(t *testing.T) {
	r, err := New(testConfig(1), storage.NewMemory(), kv.NewStore())
	require.NoError(t, err)
	damaged := []*raftpb.Entry{{Index: new(uint64(1)), Term: new(uint64(1)), Data: []byte{0xff}}}
	_, err = r.runApplyTask(&applyTask{entries: damaged}, nil)
	require.Error(t, err, "a damaged entry was applied")
	if applied := r.applied.Load(); applied != 0 {
		t.Errorf("readers take index %d for applied, the store is at %d", applied, r.store.State().Index)
	}
}

// Before a message leaves, readers see the commit index that it reveals. If it hands over
// leadership, they see that the lease has ended.
func TestLeaseIsPublishedBeforeSending(t *testing.T) {
	var r *Replica
	var commit uint64
	var end int64
	cfg := testConfig(1)
	cfg.Send = func([]*raftpb.Message) { commit, end = r.committed.Load(), r.leaseExpiry.Load() }
	r, err := New(cfg, storage.NewMemory(), kv.NewStore())
	require.NoError(t, err)
	r.leaseExpiry.Store(int64(time.Hour))
	r.core.committed = 7
	require.NoError(t, r.executeEffects(&effects{messages: make([]*raftpb.Message, 1)}))
	if commit != 7 || end > 0 {
		t.Errorf("when a message leaves, readers know of commit %d, not 7, and of a lease until %s", commit, time.Duration(end))
	}
}

// MsgTimeoutNow may arrive at any later time in its term. After sending it, the leader
// gets no new lease in that term, even if the transfer failed.
func TestTransferRevokesLeaseForTheTerm(t *testing.T) {
	env := formedCluster(t, 3)
	leader := env.nodes[0]
	read := func() (underLease bool) {
		before := env.leaseReads()
		leader.core.ReadUnderLease(new(readResult))
		env.settle()
		return env.leaseReads() > before
	}
	read() // the round starts a lease
	require.True(t, read(), "no lease to begin with")
	transfer := leader.core.TransferLeadership(2, func(error) {})
	for range leader.core.cfg.ElectionTicks { // until raft gives up the transfer
		env.tickDropping(raftpb.MsgTimeoutNow)
	}
	leader.core.CancelTransfer(transfer, errors.New("given up"))
	for range 3 {
		require.False(t, read(), "a read under the lease while another node may take over")
	}
	assert.EqualValues(t, 1, env.leader())
}

// counters returns the current counters of a replica.
func counters(t *testing.T, r *Replica) Counters {
	t.Helper()
	s, err := r.Status(t.Context())
	require.NoError(t, err)
	return s.Counters
}

// leaseRead reads a key under the lease. It returns now if that needed no round, and
// waits up to a second for a round.
func leaseRead(r *Replica, key string) (value string, now bool, err error) {
	w := make(chanWaiter, 1)
	if now, err = r.ReadUnderLease(w); err != nil {
		return "", false, err
	}
	if !now {
		select {
		case o := <-w:
			if o.err != nil {
				return "", false, o.err
			}
		case <-time.After(time.Second):
			return "", false, nil
		}
	}
	var item kv.Item
	item, _, _ = r.store.Get([]byte(key))
	return string(item.Value), now, nil
}

// TestRandomLeases searches for a lease that outlives its leadership. Three cores run
// with broken links, and their leader is often cut off or told to hand over. All nodes
// that believe they lead answer reads. Each read must see every write acknowledged, and
// every value read, before it began. See TestRandomCluster for the seed.
func TestRandomLeases(t *testing.T) {
	testutil.SkipIfShort(t)
	seeds := []uint64{*randomSeed}
	if *randomSeed == 0 {
		seeds = seeds[:0]
		for range 24 {
			seeds = append(seeds, rand.Uint64()|1)
		}
	}
	var leaders, leased, refused int
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := &leaseCluster{testCluster: newTestCluster(t, 3, 5, seed), brokenLinks: make(map[[2]uint64]bool)}
			w.form()
			for range 20000 {
				w.step()
			}
			clear(w.brokenLinks)
			w.healAndVerify()
			leaders += len(w.leaders)
			leased += int(w.leaseReads())
			for _, n := range w.nodes {
				refused += int(n.core.counters.VotesRejected)
			}
		})
	}
	t.Logf("%d leaders, %d reads under a lease, %d votes refused", leaders, leased, refused)
	if *randomSeed == 0 && !t.Failed() { // else the walk tests too little
		assert.GreaterOrEqual(t, leaders, 5*len(seeds))
		assert.GreaterOrEqual(t, leased, 20*len(seeds))
		assert.Positive(t, refused)
	}
}

type leaseCluster struct {
	*testCluster
	brokenLinks map[[2]uint64]bool // broken links, from sender to receiver
}

// presumedLeader returns a node that believes it leads, or any node.
func (w *leaseCluster) presumedLeader() *testNode {
	n := w.randomNode()
	for range w.nodes {
		if n.core.role == raft.StateLeader {
			return n
		}
		n = w.nodes[int(n.id)%len(w.nodes)]
	}
	return n
}

func (w *leaseCluster) step() {
	w.now = w.now.Add(100 * time.Microsecond)
	n := w.randomNode()
	switch p := w.rng.IntN(10000); {
	case p < 5000:
		w.deliverOne()
		return
	case p < 5600:
		n.append()
	case p < 6200:
		n.apply()
	case p < 7200:
		n = w.tickDue(n)
	case p < 7700:
		n = w.presumedLeader()
		n.propose(1)
	case p < 9200:
		n = w.presumedLeader()
		n.core.ReadUnderLease(&checkedRead{n, w.newWaiter(), w.maxRevisionSeen})
	case p < 9300:
		n.core.Read(&checkedRead{n, w.newWaiter(), w.maxRevisionSeen})
	case p < 9312:
		w.partitioned = w.presumedLeader().id
	case p < 9322:
		w.partitioned = 0
	case p < 9342:
		w.brokenLinks[[2]uint64{n.id, w.randomNode().id}] = true
	case p < 9352:
		clear(w.brokenLinks)
	case p < 9362:
		n = w.presumedLeader()
		n.core.TransferLeadership(w.randomNode().id, func(error) {})
	default: // the log and the store rarely lag
		n.runUntilIdle()
	}
	n.advance()
}

// deliverOne delivers a message, mostly in the order of its link.
func (w *leaseCluster) deliverOne() {
	if len(w.inFlight) == 0 {
		return
	}
	i := 0
	if w.rng.IntN(10) == 0 {
		i = w.rng.IntN(len(w.inFlight))
	}
	m := w.inFlight[i]
	if w.brokenLinks[[2]uint64{m.GetFrom(), m.GetTo()}] {
		cut := w.partitioned
		w.partitioned = m.GetTo()
		w.deliver(i)
		w.partitioned = cut
		return
	}
	w.deliver(i)
}
