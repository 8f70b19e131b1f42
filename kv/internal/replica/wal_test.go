package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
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
	"raftlab/kv/internal/storage/storagetest"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// testWAL is the journal of a node, on a disk in memory. Tests hold up its writes, or let them fail.
type testWAL struct {
	*storage.Disk
	fs              *storagetest.FS
	stalled         atomic.Bool
	resume          chan struct{}         // ends a write that is held up
	writeErr        atomic.Pointer[error] // returned by writes with entries
	onSnapshotWrite func()                // called before each write to a snapshot; may be nil
	noSpaceCount    atomic.Int64          // number of snapshots that don't fit
}

func newTestWAL(tb testing.TB) *testWAL {
	tb.Helper()
	d, _, _ := openTestWAL(tb, storagetest.New())
	return d
}

// openTestWAL returns a disk with the log and the state on it.
func openTestWAL(tb testing.TB, fs *storagetest.FS) (*testWAL, *storage.Memory, *kv.Store) {
	tb.Helper()
	store := kv.NewStore()
	load := func(data io.Reader) (*raftpb.SnapshotMetadata, error) {
		decoder := kv.NewSnapshotDecoder()
		_, err := io.Copy(decoder, data)
		require.NoError(tb, err)
		view, err := decoder.Finish()
		require.NoError(tb, err)
		store.Restore(view)
		return MetadataOf(view), nil
	}
	opened, err := storage.Open(storage.Options{Dir: "/data", FS: fs, Node: 1, Sync: storage.SyncBatched, Load: load})
	require.NoError(tb, err)
	return &testWAL{Disk: opened, fs: fs, resume: make(chan struct{}, 1000)}, opened.Log(), store
}

// crash returns what a node finds after a power cut.
func (d *testWAL) crash(tb testing.TB) (*testWAL, *storage.Memory, *kv.Store) {
	tb.Helper()
	return openTestWAL(tb, d.fs.Crash(0, nil))
}

func (d *testWAL) Write(appends []*raftpb.Message) error {
	if d.stalled.Load() {
		<-d.resume
	}
	hasEntries := func(m *raftpb.Message) bool { return len(m.GetEntries()) > 0 }
	if err := d.writeErr.Load(); err != nil && slices.ContainsFunc(appends, hasEntries) {
		return *err
	}
	return d.Disk.Write(appends)
}

func (d *testWAL) SaveSnapshot(meta *raftpb.SnapshotMetadata, write func(io.Writer) error) error {
	if d.noSpaceCount.Add(-1) >= 0 {
		return ErrFull
	}
	return d.Disk.SaveSnapshot(meta, func(w io.Writer) error { return write(snapshotWriter{d, w}) })
}

// snapshotWriter is as slow as the test demands.
type snapshotWriter struct {
	wal *testWAL
	to  io.Writer
}

func (w snapshotWriter) Write(p []byte) (int, error) {
	if w.wal.onSnapshotWrite != nil {
		w.wal.onSnapshotWrite()
	}
	return w.to.Write(p)
}

func TestWriteIsAcknowledgedOnlyWhenDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disks := []*testWAL{newTestWAL(t), newTestWAL(t), newTestWAL(t)}
		next := 0
		_, all := startReplicas(t, 3, func(c *Config) {
			c.WAL, c.SnapshotThreshold = disks[next], 1<<30
			next++
		})
		t.Cleanup(func() {
			for _, d := range disks {
				d.stalled.Store(false)
				close(d.resume)
			}
		})
		formCluster(t, all)
		_, err := put(all[0], "k", "before")
		require.NoError(t, err)
		// Two of three disks are stuck, so there is no quorum, although all nodes have
		// the write in memory.
		disks[1].stalled.Store(true)
		disks[2].stalled.Store(true)
		w := make(chanWaiter, 1)
		require.NoError(t, all[0].Submit([]Write{{Command: kv.Command{Kind: kv.KindPut, Key: []byte("k"), Value: []byte("v")}, Waiter: w}}))
		synctest.Wait() // until all progress depends on a free disk
		if len(w) > 0 {
			t.Fatalf("acknowledged by one durable copy of three: %v", <-w)
		}
		disks[1].stalled.Store(false)
		disks[1].resume <- struct{}{}
		o := <-w
		require.NoError(t, o.err)
	})
}

// A vote may only leave after it is durable. Otherwise the node could restart and vote
// for a second candidate in the same term.
func TestVoteIsSentOnlyWhenDurable(t *testing.T) {
	env := formedCluster(t, 3)
	voter, last := env.nodes[1], env.nodes[2].store.State()
	votes := func() (n int) {
		for _, m := range env.inFlight {
			if m.GetType() == raftpb.MsgVoteResp {
				n++
			}
		}
		return n
	}
	voter.core.Step(&raftpb.Message{
		Type: raftpb.MsgVote.Enum(), From: new(uint64(3)), To: new(uint64(2)), Term: new(voter.core.term + 1),
		Index: &last.Index, LogTerm: &last.Term, Context: campaignTransfer,
	})
	voter.advance()
	assert.LessOrEqual(t, votes(), 0, "the vote left before it was durable")
	voter.runUntilIdle()
	assert.EqualValues(t, 1, votes())
}

// A leader answers its proposals before it hands over or stops, even if its own disk and
// a follower's are slow.
func TestProposalsCompleteBeforeLeaderStepsDown(t *testing.T) {
	stop := func(ctx context.Context, r *Replica) error { return r.Stop(ctx) }
	for _, test := range []struct {
		name  string
		nodes int
		leave func(context.Context, *Replica) error
	}{
		{"transfer", 3, func(ctx context.Context, r *Replica) error {
			_, err := r.TransferLeadership(ctx, 3)
			return err
		}},
		{"stop", 3, stop},
		{"stop of a single node", 1, stop},
	} {
		t.Run(test.name, func(t *testing.T) {
			var disks []*testWAL
			_, all := startReplicas(t, test.nodes, func(c *Config) {
				disks = append(disks, newTestWAL(t))
				c.WAL, c.SnapshotThreshold, c.Tick = disks[len(disks)-1], 1<<30, 500*time.Millisecond
			})
			slow := disks[:max(1, len(disks)-1)]
			free := sync.OnceFunc(func() {
				for _, d := range slow {
					d.stalled.Store(false)
					close(d.resume)
				}
			})
			t.Cleanup(free)
			formCluster(t, all)
			for _, d := range slow {
				d.stalled.Store(true)
			}
			leader, written, changed, left := all[0], make(chanWaiter, 1), make(chan error, 1), make(chan error, 1)
			before, err := leader.Status(t.Context())
			require.NoError(t, err)
			go func() {
				_, err := leader.ChangeMembership(t.Context(), AddLearner(&kvv1.Member{Id: 9, Incarnation: 9, Address: "client9", PeerAddress: "peer9"}))
				changed <- err
			}()
			require.NoError(t, leader.Submit([]Write{{Command: kv.Command{Kind: kv.KindPut, Key: []byte("k")}, Waiter: written}}))
			testutil.Eventually(t, "write and change in the log", func() bool {
				s, err := leader.Status(t.Context())
				return err == nil && s.InFlightEntries == 1 && s.Counters.MembershipChanges > before.Counters.MembershipChanges
			})
			go func() { left <- test.leave(t.Context(), leader) }()
			testutil.Eventually(t, "end of the leadership", func() bool { return leader.Leader() != 1 || leader.stopping.Load() })
			free()
			o := <-written
			assert.NoError(t, o.err, "the write gets %v", o.err)
			err = <-changed
			assert.NoError(t, err, "the membership change gets %v", err)
			assert.NoError(t, <-left)
		})
	}
}

func TestGroupCommit(t *testing.T) {
	d := newTestWAL(t)
	_, all := startReplicas(t, 1, func(c *Config) {
		c.WAL, c.SnapshotThreshold, c.Batching.Strategy = d, 1<<30, BatchNone
	})
	formCluster(t, all)
	d.stalled.Store(true)
	before := d.Stats().Fsyncs
	const puts = 50
	w := make(chanWaiter, puts)
	for i := range puts {
		err := all[0].Submit([]Write{{Command: kv.Command{Kind: kv.KindPut, Key: []byte{byte(i)}}, Waiter: w}})
		require.NoError(t, err)
		// Make a separate Ready for each write, so that the journal has several to
		// combine.
		_, err = all[0].Status(t.Context())
		require.NoError(t, err)
	}
	d.stalled.Store(false)
	close(d.resume)
	for range puts {
		o := <-w
		require.NoError(t, o.err)
	}
	assert.LessOrEqual(t, d.Stats().Fsyncs-before, uint64(5))
}

func TestWALErrorStopsReplica(t *testing.T) {
	d := newTestWAL(t)
	cfg := testConfig(1)
	cfg.Send = func([]*raftpb.Message) {}
	cfg.WAL, cfg.SnapshotThreshold = d, 1<<30
	r, err := New(cfg, storage.NewMemory(), kv.NewStore())
	require.NoError(t, err)
	r.Start()
	_, _, err = r.Init(t.Context(), memberFor(r.core))
	require.NoError(t, err)
	testutil.Eventually(t, "a leader", func() bool { return r.Leader() == 1 })
	// The new leader writes its own first entry. That write must not fail.
	_, err = put(r, "k", "before")
	require.NoError(t, err)
	broken := errors.New("fsync: input/output error")
	d.writeErr.Store(&broken)
	_, err = put(r, "k", "v")
	assert.ErrorIs(t, err, ErrUnknownOutcome, "a write that the journal lost gets %v", err)
	<-r.Done()
	assert.ErrorIs(t, r.Err(), broken)
}

// A restarted replica has all acknowledged writes and rejoins the cluster. It does not
// mistake entries of its former run for its own.
func TestRestartRecoversAcknowledgedWrites(t *testing.T) {
	for _, saveAfter := range []int64{1, 2000, 1 << 30} {
		t.Run(fmt.Sprint("snapshot-threshold-size=", saveAfter), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newTestWAL(t)
				want := ""
				for run := range uint64(4) {
					var log *storage.Memory
					var store *kv.Store
					d, log, store = d.crash(t)
					cfg := testConfig(1)
					cfg.Incarnation = 100 + run
					cfg.Send = func([]*raftpb.Message) {}
					cfg.WAL, cfg.SnapshotThreshold = d, saveAfter
					if saveAfter == 1 {
						d.noSpaceCount.Store(1) // the next snapshot is soon
					}
					r, err := New(cfg, log, store)
					require.NoError(t, err)
					r.Start()
					if run == 0 {
						_, _, err := r.Init(t.Context(), memberFor(r.core))
						require.NoError(t, err)
					}
					testutil.Eventually(t, "a leader", func() bool { return r.Leader() == 1 })
					if run > 0 {
						got, err := read(r, "key")
						require.NoError(t, err, "run %d reads %q", run, got)
						require.Equal(t, want, got, "run %d reads %q", run, got)
					}
					for i := range 30 {
						want = fmt.Sprintf("%d of run %d", i, run)
						_, err := put(r, "key", want)
						require.NoError(t, err)
					}
					if saveAfter < 1<<30 {
						testutil.Eventually(t, "a saved snapshot", func() bool { return r.saved.count.Load() > 0 })
					}
					require.NoError(t, r.Stop(testutil.ContextWithTimeout(t, 0)))
				}
			})
		})
	}
}

// A saved snapshot has the state at its index, even if entries are applied in the
// meantime.
func TestSavedSnapshotMatchesItsIndex(t *testing.T) {
	d := newTestWAL(t)
	cfg := testConfig(1)
	cfg.WAL = d
	r, err := New(cfg, storage.NewMemory(), kv.NewStore())
	require.NoError(t, err)
	for index := uint64(1); index < 40; index += 2 {
		for _, task := range []*applyTask{
			{entries: []*raftpb.Entry{{Index: new(index), Term: new(uint64(1))}}},
			{saveSnapshot: true},
			{entries: []*raftpb.Entry{{Index: new(index + 1), Term: new(uint64(1))}}},
		} {
			_, err := r.runApplyTask(task, nil)
			require.NoError(t, err)
		}
		r.wg.Wait()
		_, log, store := d.crash(t)
		first, _ := log.FirstIndex()
		require.Equal(t, [2]uint64{index, index}, [2]uint64{first - 1, store.State().Index}, "of the metadata and the state")
	}
}

// A follower saves an installed snapshot before its log restarts there. It waits until the
// snapshot fits.
func TestInstalledSnapshotIsSavedFirst(t *testing.T) {
	disks := []*testWAL{newTestWAL(t), newTestWAL(t)}
	next := 0
	n, all := startReplicas(t, 1, func(c *Config) {
		c.WAL, c.SnapshotThreshold, c.LogEntries = disks[next], 1<<30, 10
		next++
	})
	formCluster(t, all)
	for i := range 100 {
		_, err := put(all[0], fmt.Sprint(i), "v")
		require.NoError(t, err)
	}
	disks[1].noSpaceCount.Store(1)
	late := n.start(t, 2, func(c *Config) { c.WAL, c.SnapshotThreshold = disks[1], 1<<30 })
	_, err := all[0].ChangeMembership(t.Context(), AddLearner(memberFor(late.core)))
	require.NoError(t, err)
	_, err = all[0].ChangeMembership(t.Context(), SetVoters([]uint64{1, 2}, false))
	require.NoError(t, err)
	require.NotEqualValues(t, 0, late.saved.count.Load(), "node 2 joined without a snapshot")
	_, err = put(all[0], "last", "v")
	require.NoError(t, err)
	_, log, store := disks[1].crash(t)
	last, err := log.LastIndex()
	if err != nil || last < all[0].committed.Load() {
		t.Errorf("node 2 would come back with index %d, %v; committed %d", last, err, all[0].committed.Load())
	}
	_, _, found := store.Get([]byte("0"))
	assert.True(t, found, "node 2 would come back without the snapshot's keys")
}

// newStalledSnapshotWAL returns a disk that blocks the first write to a snapshot until stopping
// returns true. begun signals that write.
func newStalledSnapshotWAL(t *testing.T, stopping func() bool) (d *testWAL, begun chan struct{}, writes *atomic.Int64) {
	d, begun, writes = newTestWAL(t), make(chan struct{}), new(atomic.Int64)
	d.onSnapshotWrite = func() {
		if writes.Add(1) > 1 {
			return
		}
		close(begun)
		for deadline := time.Now().Add(30 * time.Second); !stopping() && time.Now().Before(deadline); {
			time.Sleep(time.Millisecond)
		}
	}
	return d, begun, writes
}

// Stop does not wait until a large state is saved to a slow disk.
func TestStopAbortsLocalSnapshot(t *testing.T) {
	var r *Replica
	d, begun, writes := newStalledSnapshotWAL(t, func() bool { return r.stopping.Load() })
	_, all := startReplicas(t, 1, func(c *Config) { c.WAL, c.SnapshotThreshold = d, 2<<20 })
	r = all[0]
	formCluster(t, all)
	value := string(make([]byte, 64<<10))
	for i := 0; !r.saved.inProgress.Load(); i++ {
		_, err := put(r, fmt.Sprint(i), value)
		require.NoError(t, err)
	}
	<-begun
	require.NoError(t, r.Stop(testutil.ContextWithTimeout(t, 0)))
	require.EqualValues(t, 1, writes.Load(), "writes to the snapshot")
	_, log, store := d.crash(t)
	assert.Zero(t, store.State().Index, "of a snapshot")
	assert.GreaterOrEqual(t, log.Bytes(), uint64(2<<20), "in the journal")
}

// Stop waits until an installed snapshot is saved, because the log is about to restart
// there.
func TestStopWaitsForReceivedSnapshot(t *testing.T) {
	n, all := startReplicas(t, 1, func(c *Config) { c.LogEntries = 10 })
	formCluster(t, all)
	for i := range 100 {
		_, err := put(all[0], fmt.Sprint(i), "v")
		require.NoError(t, err)
	}
	var late *Replica
	d, begun, _ := newStalledSnapshotWAL(t, func() bool { return late.stopping.Load() })
	late = n.start(t, 2, func(c *Config) { c.WAL, c.SnapshotThreshold = d, 1<<30 })
	_, err := all[0].ChangeMembership(t.Context(), AddLearner(memberFor(late.core)))
	require.NoError(t, err)
	<-begun
	require.NoError(t, late.Stop(testutil.ContextWithTimeout(t, 0)))
	_, _, store := d.crash(t)
	assert.EqualValues(t, 100, store.State().Keys, "on disk")
}

// A candidate whose WAL is stalled must not be elected by the votes of the others. If it led and then crashed, it
// would forget the term, win the same term again, and put a second command at an index that already has one.
func TestCandidateRequestsVotesOnceItsTermIsDurable(t *testing.T) {
	env := formedCluster(t, 3)
	candidate := env.nodes[1]
	candidate.stepTimeoutNow(candidate.core.term)
	candidate.advance()
	for range 3 { // a request, its response, and the first append of a new leader
		for len(env.inFlight) > 0 {
			env.deliver(0)
		}
		env.nodes[0].runUntilIdle()
		env.nodes[2].runUntilIdle()
	}
	require.Equal(t, raft.StateCandidate, candidate.core.role, "with a term that is not durable")
	assert.EqualValues(t, 1, env.leader())

	env.settle()
	assert.EqualValues(t, 2, env.leader(), "once the term is durable")
}

// The store installs a leader's snapshot before the WAL has it. Until then the log of a former leader still holds
// uncommitted entries at the applied index, and nothing may take them for committed ones.
func TestStaleLogIsNotTrustedWhileASnapshotIsWritten(t *testing.T) {
	env := formedCluster(t, 3)
	former, next := env.nodes[0], env.nodes[1]
	env.partitioned = former.id
	for range 200 {
		former.propose(1)
		former.runUntilIdle()
	}
	next.stepTimeoutNow(next.core.term)
	for range 20 { // until the new leader has dropped the entries that the former one lacks
		env.settle()
		next.propose(1)
	}
	env.settle()

	env.partitioned = 0
	for i := 0; !former.core.isLogStale(); i++ {
		require.Less(t, i, 100, "no snapshot is sent")
		former.runUntilIdle()
		next.core.Tick()
		next.runUntilIdle()
		for len(env.inFlight) > 0 {
			env.deliver(0)
		}
	}
	firstIndex, _ := former.log.FirstIndex()
	for len(former.applies) > 0 {
		former.apply()
	}
	applied := former.store.State()
	staleTerm, err := former.log.Term(applied.Index)
	require.NoError(t, err)
	require.Less(t, staleTerm, applied.Term, "the term of the uncommitted entry")

	compacted, _ := former.log.FirstIndex()
	assert.Equal(t, firstIndex, compacted, "the first index of the stale log")
	assert.False(t, former.core.detectDivergentLeader(&raftpb.Message{
		Type: raftpb.MsgApp.Enum(), Term: &applied.Term, Index: &applied.Index, LogTerm: &applied.Term,
	}), "whether it rejects the leader")
	rejection := &raftpb.Message{Type: raftpb.MsgVoteResp.Enum(), Reject: new(true)}
	former.core.attachCommitHint(rejection)
	assert.Zero(t, rejection.GetCommit(), "the commit index that it tells a candidate")

	env.settle()
	assert.False(t, former.core.isLogStale())
}
