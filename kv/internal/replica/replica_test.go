package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/testutil"
	"raftlab/kv"
	"raftlab/kv/internal/storage"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// network connects the replicas of a test. It passes messages by calling Step, and copies
// snapshots.
type network struct {
	mu                sync.RWMutex
	replicas          map[uint64]*Replica
	partitioned       []uint64 // isolated nodes
	snapshotTransfers sync.WaitGroup
}

func (n *network) send(from uint64, ms []*raftpb.Message) {
	for _, m := range ms {
		if to := n.route(from, m); to != nil {
			to.Step(m) // which may send, too
		}
	}
}

// route returns the receiver of a message if the message arrives now.
func (n *network) route(from uint64, m *raftpb.Message) *Replica {
	n.mu.RLock()
	defer n.mu.RUnlock()
	to := n.replicas[m.GetTo()]
	switch {
	case to == nil, n.hasRemoved(from, m.GetTo()), slices.Contains(n.partitioned, from), slices.Contains(n.partitioned, m.GetTo()):
		if m.GetType() == raftpb.MsgSnap {
			n.replicas[from].ReportSnapshot(m.GetTo(), false)
		}
	case m.GetType() == raftpb.MsgSnap:
		n.snapshotTransfers.Go(func() { n.transferSnapshot(n.replicas[from], to, m) })
	default:
		return to
	}
	return nil
}

// partition cuts these nodes off, and no others.
func (n *network) partition(ids ...uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.partitioned = ids
}

// hasRemoved reports whether a node has closed its connections to a removed one.
func (n *network) hasRemoved(by, id uint64) bool {
	return slices.Contains(n.replicas[by].Membership().GetRemovedIds(), id)
}

func (n *network) transferSnapshot(from, to *Replica, m *raftpb.Message) {
	err := func() error {
		source, err := from.OpenSnapshot(m)
		if err != nil {
			return err
		}
		defer func() { _ = source.Close() }()
		sink, err := to.AcceptSnapshot(m)
		if err != nil {
			return err
		}
		if _, err := io.Copy(sink, source); err != nil {
			return err
		}
		return sink.Commit(m)
	}()
	from.ReportSnapshot(m.GetTo(), err == nil)
}

// startReplicas starts empty replicas.
func startReplicas(tb testing.TB, count int, change func(*Config)) (*network, []*Replica) {
	tb.Helper()
	n := &network{replicas: make(map[uint64]*Replica)}
	var all []*Replica
	for i := range count {
		all = append(all, n.start(tb, uint64(i+1), change))
	}
	return n, all
}

func (n *network) start(tb testing.TB, id uint64, change func(*Config)) *Replica {
	tb.Helper()
	cfg := testConfig(id)
	cfg.Tick = 50 * time.Millisecond // prevents elections on a busy machine
	cfg.Send = func(ms []*raftpb.Message) { n.send(id, ms) }
	if change != nil {
		change(&cfg)
	}
	r, err := New(cfg, storage.NewMemory(), kv.NewStore())
	require.NoError(tb, err)
	n.mu.Lock()
	n.replicas[id] = r
	n.mu.Unlock()
	r.Start()
	tb.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 0)
		defer cancel()
		assert.NoError(tb, r.Stop(ctx), "replica %d", id)
		n.snapshotTransfers.Wait()
	})
	return r
}

// formCluster makes all replicas voters of a cluster. The first one leads.
func formCluster(tb testing.TB, all []*Replica) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, created, err := all[0].Init(ctx, memberFor(all[0].core))
	require.NoError(tb, err, "init: created=%v err=%v", created, err)
	require.True(tb, created, "init: created=%v err=%v", created, err)
	testutil.Eventually(tb, "a leader", func() bool { return all[0].Leader() == 1 })
	voters := []uint64{1}
	for _, r := range all[1:] {
		_, err := all[0].ChangeMembership(ctx, AddLearner(memberFor(r.core)))
		require.NoError(tb, err)
		voters = append(voters, r.cfg.ID)
	}
	_, err = all[0].ChangeMembership(ctx, SetVoters(voters, false))
	require.NoError(tb, err)
}

// chanWaiter waits for one command or read.
type chanWaiter chan waiterResult

type waiterResult struct {
	result kv.Result
	err    error
}

func (o chanWaiter) Done(_ int, r kv.Result, err error) { o <- waiterResult{r, err} }
func (o chanWaiter) Ready(err error)                    { o <- waiterResult{err: err} }

func put(r *Replica, key, value string) (kv.Result, error) {
	w := make(chanWaiter, 1)
	err := r.Submit([]Write{{
		Command: kv.Command{Kind: kv.KindPut, Key: []byte(key), Value: []byte(value)}, Waiter: w,
	}})
	if err != nil {
		return kv.Result{}, err
	}
	o := <-w
	return o.result, o.err
}

func read(r *Replica, key string) (string, error) {
	w := make(chanWaiter, 1)
	if err := r.Read(w); err != nil {
		return "", err
	}
	if o := <-w; o.err != nil {
		return "", o.err
	}
	item, _, _ := r.store.Get([]byte(key))
	return string(item.Value), nil
}

// The caller of a lone write does all that a single node has to do for it.
func TestUncontendedWriteRunsInline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, all := startReplicas(t, 1, nil)
		formCluster(t, all)
		synctest.Wait() // until the others sleep
		all[0].uncontendedStreak.Store(minUncontendedStreak)
		w := make(chanWaiter, 1)
		require.NoError(t, all[0].Submit([]Write{{Command: kv.Command{Kind: kv.KindPut, Key: []byte("key")}, Waiter: w}}))
		assert.Len(t, w, 1, "the result when Submit returns")
	})
}

// A caller that survives its panic must not leave a node that does nothing.
func TestPanicOnFastPathStopsReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig(1)
		cfg.Send = func([]*raftpb.Message) {}
		r, err := New(cfg, storage.NewMemory(), kv.NewStore())
		require.NoError(t, err)
		r.Start()
		formCluster(t, []*Replica{r})
		synctest.Wait() // until the others sleep
		r.uncontendedStreak.Store(minUncontendedStreak)
		assert.Panics(t, func() { _ = r.Read(panickingWaiter{}) })
		<-r.Done()
		assert.Error(t, r.Err())
	})
}

type panickingWaiter struct{}

func (panickingWaiter) Ready(error) { panic("broken") }

// A leader without free memory refuses new data. Followers still accept the leader's
// entries.
func TestFullMemory(t *testing.T) {
	var leaderFull atomic.Bool
	_, all := startReplicas(t, 3, func(c *Config) {
		follower := c.ID != 1
		c.CheckCapacity = func(int64) error {
			if follower || leaderFull.Load() {
				return ErrFull
			}
			return nil
		}
	})
	formCluster(t, all)
	_, err := put(all[0], "key", "value")
	require.NoError(t, err)
	leaderFull.Store(true)
	key := []byte("key")
	steps := []kv.Command{{Kind: kv.KindDelete, Key: key}, {Kind: kv.KindPut, Key: key}}
	for _, c := range []struct {
		command kv.Command
		refused bool
	}{
		{kv.Command{Kind: kv.KindPut, Key: key}, true},
		{kv.Command{Kind: kv.KindCompareAndSwap, Key: key, ExpectAbsent: true}, true},
		{kv.Command{Kind: kv.KindBatch, Steps: steps}, true},
		{kv.Command{Kind: kv.KindBatch, Steps: steps[:1]}, false},
		{kv.Command{Kind: kv.KindDelete, Key: key}, false},
	} {
		w := make(chanWaiter, 1)
		err := all[0].Submit([]Write{{Command: c.command, Waiter: w}})
		if err == nil {
			err = (<-w).err
		}
		if errors.Is(err, ErrFull) != c.refused || !c.refused && err != nil {
			t.Errorf("kind %d, %d steps: %v", c.command.Kind, len(c.command.Steps), err)
		}
	}
	for _, r := range all {
		if got, err := read(r, "key"); err != nil || got != "" {
			t.Errorf("node %d reads %q, %v after the delete", r.cfg.ID, got, err)
		}
	}
}

// A follower with less memory, or with a lower limit for entries, must send the client to
// the leader.
func TestFollowerLimits(t *testing.T) {
	var full atomic.Bool
	_, all := startReplicas(t, 2, func(c *Config) {
		if c.ID != 1 {
			c.CheckCapacity = func(int64) error {
				if full.Load() {
					return ErrFull
				}
				return nil
			}
		}
	})
	formCluster(t, all)
	all[1].SetMaxEntryBytes(10)
	_, err := put(all[1], "key", "value")
	assert.ErrorIs(t, err, ErrNotLeader, "a follower that takes only small entries answers a write with %v", err)
	all[1].SetMaxEntryBytes(noLimit)
	full.Store(true)
	_, err = put(all[1], "key", "value")
	assert.ErrorIs(t, err, ErrNotLeader, "a full follower answers a write with %v", err)
}

func TestAdmissionLimits(t *testing.T) {
	_, all := startReplicas(t, 1, func(c *Config) { c.AdmissionOps, c.AdmissionBytes = 2, 1000 })
	r := all[0]
	formCluster(t, all)
	r.SetMaxEntryBytes(500)
	_, err := put(r, "key", string(make([]byte, 500)))
	require.ErrorIs(t, err, ErrTooLarge)
	assert.ErrorContains(t, err, "exceeds the limit of 500 bytes")
	r.SetMaxEntryBytes(noLimit)
	// A single request may exceed the limit if nothing else is under way.
	_, err = put(r, "key", string(make([]byte, 2000)))
	assert.NoError(t, err, "a command above admission-bytes alone gets %v", err)
	r.admittedOps.Add(2)
	_, err = put(r, "key", "v")
	assert.ErrorIs(t, err, ErrOverloaded, "above admission-ops a write gets %v", err)
	_, err = read(r, "key")
	assert.ErrorIs(t, err, ErrOverloaded, "above admission-ops a read gets %v", err)
	r.admittedOps.Add(-2)
	assert.Zero(t, r.admittedOps.Load())
	assert.Zero(t, r.admittedBytes.Load())
}

// A majority that lost writes elects a leader without them. A node that has applied them refuses this
// leader and says why, and follows the next one that has them (pitfall 25).
func TestLeaderWithoutAppliedEntries(t *testing.T) {
	env := formedCluster(t, 3)
	env.nodes[0].propose(1)
	env.nodes[0].advance()
	env.settle()
	c := env.nodes[1].core
	applied, term := c.applied, c.term
	own, err := c.log.Entries(applied, applied+1, noLimit)
	require.NoError(t, err)
	stepAppend := func(leads, entry uint64, data []byte) {
		c.Step(&raftpb.Message{
			Type: raftpb.MsgApp.Enum(), From: new(uint64(3)), To: new(uint64(2)), Term: &leads, Index: new(applied - 1), LogTerm: &term,
			Entries: []*raftpb.Entry{{Index: &applied, Term: &entry, Data: data}},
		})
		c.Step(&raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(3)), To: new(uint64(2)), Term: &leads})
	}
	stepAppend(term+1, term+1, own[0].GetData())
	require.EqualValues(t, 2, c.counters.MessagesRejected, "the append and the heartbeat")
	stepAppend(term+2, term, []byte("the votes of this term were lost, too"))
	require.EqualValues(t, 4, c.counters.MessagesRejected, "the append and the heartbeat")
	require.Equal(t, problemMajorityLostWrites, c.Status().Problem)
	stepAppend(term+3, term, own[0].GetData())
	require.EqualValues(t, 4, c.counters.MessagesRejected, "of a leader with the entry")
	require.Empty(t, c.Status().Problem)
}

// Raft would panic on a heartbeat with a commit index beyond the log. The node refuses it, and logs that once (pitfalls 14
// and 19).
func TestHeartbeatBeyondTheLog(t *testing.T) {
	core, logged := newTestCluster(t, 1, 10, 1).nodes[0].core, new(bytes.Buffer)
	core.cfg.Logger = slog.New(slog.NewTextHandler(logged, nil))
	for range 10 {
		core.Step(&raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(2)), Term: new(uint64(1)), Commit: new(uint64(99))})
	}
	assert.EqualValues(t, 10, core.counters.MessagesRejected)
	assert.Equal(t, problemLostEntries, core.Status().Problem)
	assert.Equal(t, 1, strings.Count(logged.String(), "raft message refused"), "lines in the log")
}

// Raft's info is for debugging, and what it can't go on after ends the node.
func TestRaftLogger(t *testing.T) {
	var out bytes.Buffer
	l := &raftLogger{slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))}
	for level, log := range map[string]func(...any){"DEBUG": l.Info, "WARN": l.Warning, "ERROR": l.Error} {
		out.Reset()
		log("term ", 7)
		assert.Contains(t, out.String(), "level="+level+" msg=raft text=\"term 7\"")
	}
	assert.PanicsWithValue(t, "term 7", func() { l.Panicf("term %d", 7) })
	assert.PanicsWithValue(t, "term 7", func() { l.Fatal("term ", 7) })
}

// A stopping leader hands over, and to the other follower when one has just died.
func TestStopTransfersLeadership(t *testing.T) {
	for _, dead := range []uint64{0, 2, 3} {
		t.Run(fmt.Sprint(dead), func(t *testing.T) {
			// Raft limits a transfer to one election timeout. It is long enough for a busy machine.
			n, all := startReplicas(t, 3, func(c *Config) { c.Tick = 500 * time.Millisecond })
			formCluster(t, all)
			n.partition(dead)
			require.NoError(t, all[0].Stop(testutil.Context(t)))
			assert.NotContains(t, []uint64{0, 1, dead}, all[0].Leader())
			assert.ErrorIs(t, all[0].Submit([]Write{{Waiter: make(chanWaiter, 1)}}), ErrStopped)
		})
	}
}

func TestTransferCandidates(t *testing.T) {
	status := Status{ID: 1, Progress: []Progress{
		{ID: 1, Match: 100, RecentActive: true},
		{ID: 2, Match: 90, RecentActive: true, SilentTicks: 2},
		{ID: 3, Match: 100, RecentActive: true, SilentTicks: 4},
		{ID: 4, Match: 100, RecentActive: true, Learner: true},
		{ID: 5, Match: 100, SilentTicks: 20},
		{ID: 6, Match: 95, RecentActive: true, SilentTicks: 1},
	}}
	got := transferCandidates(status)
	assert.True(t, slices.Equal(got, []uint64{6, 2, 3}), "heirs are %v", got)
}

// A call that the raft goroutine started, but did not answer before its end, has an
// unknown outcome. A call that it never saw has no effect.
func TestCallInterruptedByStop(t *testing.T) {
	_, all := startReplicas(t, 1, nil)
	r := all[0]
	_, err := callCore(t.Context(), r, func(*core, func(int, error)) { r.signalStop() }, nil)
	assert.ErrorIs(t, err, ErrUnknownOutcome, "a call that was begun gets %v", err)
	_, err = r.Status(t.Context())
	assert.ErrorIs(t, err, ErrStopped, "a call after the end gets %v", err)
}

// A fatal error reaches every waiter.
func TestFatalErrorNotifiesWaiters(t *testing.T) {
	r, err := New(testConfig(1), storage.NewMemory(), kv.NewStore())
	require.NoError(t, err)
	r.admittedOps.Add(1)
	applying := make(chanWaiter, 1)
	r.enqueueApplyTasks(&applyTask{entries: make([]*raftpb.Entry, 1), pending: []*pendingEntry{{refs: []waiterRef{{applying, 0}}}}})
	r.fail(errors.New("broken"))
	r.applyQueue.close()
	r.runApply()
	if o := <-applying; !errors.Is(o.err, ErrUnknownOutcome) || r.admittedOps.Load() != 0 {
		t.Errorf("a write that is committed gets %v; %d operations under way", o.err, r.admittedOps.Load())
	}
}

// leaderRecorder records the known leader at the time of the answer.
type leaderRecorder struct {
	replica *Replica
	leader  uint64
}

func (l *leaderRecorder) Done(int, kv.Result, error) { l.leader = l.replica.Leader() }

// When a write is refused with ErrNotLeader, the node already knows the new leader.
func TestLeaderIsPublishedBeforeRejection(t *testing.T) {
	r, err := New(testConfig(1), storage.NewMemory(), kv.NewStore())
	require.NoError(t, err)
	r.leader.Store(1)
	w := &leaderRecorder{replica: r}
	err = r.executeEffects(&effects{
		leader: new(uint64(2)), failedWrites: []failedWrites{{refs: []waiterRef{{w, 0}}, err: ErrNotLeader}},
	})
	assert.NoError(t, err)
	assert.EqualValues(t, 2, w.leader)
}

// Two leaders may send snapshots at the same time. Raft installs the newer one, in
// whatever order they arrive.
func TestConcurrentSnapshots(t *testing.T) {
	cfg := testConfig(1)
	cfg.Send = func([]*raftpb.Message) {}
	r, err := New(cfg, storage.NewMemory(), kv.NewStore())
	require.NoError(t, err)
	for _, index := range []uint64{20, 10} {
		source := kv.NewStore()
		source.SetMembership(index, 2, &kvv1.Membership{ClusterId: 1, Voters: []uint64{2}, Learners: []uint64{1}})
		m := &raftpb.Message{
			Type: raftpb.MsgSnap.Enum(), From: new(uint64(2)), To: new(uint64(1)), Term: new(uint64(3)),
			Snapshot: &raftpb.Snapshot{Metadata: MetadataOf(source.View())},
		}
		sink, err := r.AcceptSnapshot(m)
		require.NoError(t, err)
		require.NoError(t, kv.WriteSnapshot(sink, source.View()))
		require.NoError(t, sink.Commit(m))
	}
	r.Start()
	defer func() {
		assert.NoError(t, r.Stop(t.Context()))
	}()
	testutil.Eventually(t, "snapshot", func() bool {
		select {
		case <-r.Done():
			return true
		default:
			return r.store.State().Index == 20
		}
	})
}

// If a peer accepts less than the packing size, entries are packed to fit that peer.
func TestPackedEntriesFitTheSmallestPeer(t *testing.T) {
	env := bootstrappedCluster(t, 1)
	n := env.nodes[0]
	n.core.cfg.PackSize = 1 << 20
	const limit = 300
	n.core.maxEntrySize = limit
	for range 5 {
		n.propose(4)
	}
	n.runUntilIdle()
	last, _ := n.log.LastIndex()
	entries, err := n.log.Entries(3, last+1, noLimit)
	require.NoError(t, err, "%d entries", len(entries))
	require.GreaterOrEqual(t, len(entries), 2, "%d entries", len(entries))
	for _, e := range entries {
		if size := proto.Size(e); size > limit {
			t.Errorf("entry %d has %d bytes, limit %d", e.GetIndex(), size, limit)
		}
	}
}

// Queued commands count as admitted. They are answered when they can no longer be
// proposed.
func TestQueuedWritesAreCompleted(t *testing.T) {
	for _, c := range []struct {
		name string
		end  func(*network, []*Replica)
		want error
	}{
		{"leadership lost", func(n *network, _ []*Replica) {
			n.partition(1)
		}, ErrNotLeader},
		{"stopped", func(_ *network, all []*Replica) {
			ended, cancel := context.WithCancel(context.Background())
			cancel()
			_ = all[0].Stop(ended)
		}, ErrStopped},
		{"handed over", func(_ *network, all []*Replica) {
			_, _ = all[0].TransferLeadership(context.Background(), 2)
		}, ErrNotLeader},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, all := startReplicas(t, 3, func(c *Config) {
					c.Batching.Strategy, c.Batching.Linger, c.AdmissionOps = BatchLinger, time.Hour, 3
				})
				formCluster(t, all)
				results := make(chanWaiter, 3)
				for range 3 {
					err := all[0].Submit([]Write{{
						Command: kv.Command{Kind: kv.KindPut, Key: []byte("key"), Value: []byte("value")}, Waiter: results,
					}})
					require.NoError(t, err)
				}
				_, err := put(all[0], "key", "value")
				assert.ErrorIs(t, err, ErrOverloaded, "beyond the cap")
				time.Sleep(time.Second)
				require.LessOrEqual(t, len(results), 0, "answered while it waits")
				c.end(n, all)
				for range 3 {
					o := <-results
					assert.ErrorIs(t, o.err, c.want, "answered %v", o.err)
				}
				ops, bytes := all[0].admittedOps.Load(), all[0].admittedBytes.Load()
				require.EqualValues(t, 0, ops, "%d operations of %d bytes stay admitted", ops, bytes)
				require.EqualValues(t, 0, bytes, "%d operations of %d bytes stay admitted", ops, bytes)
			})
		})
	}
}

// snapshotBytes returns the MsgSnap and the encoded snapshot of a store at an index.
func snapshotBytes(t *testing.T, index uint64, value string) (*raftpb.Message, []byte) {
	t.Helper()
	s := kv.NewStore()
	command := kv.Command{Kind: kv.KindPut, Key: []byte("key"), Value: bytes.Repeat([]byte(value), 1000)}
	_, err := s.Apply(1, 1, kv.AppendCommand(kv.AppendHeader(nil, 0), &command), nil)
	require.NoError(t, err)
	s.SetMembership(index, 2, &kvv1.Membership{ClusterId: 1, Voters: []uint64{2}, Learners: []uint64{1}})
	var b bytes.Buffer
	require.NoError(t, kv.WriteSnapshot(&b, s.View()))
	return &raftpb.Message{
		Type: raftpb.MsgSnap.Enum(), From: new(uint64(2)), To: new(uint64(1)), Term: new(uint64(3)),
		Snapshot: &raftpb.Snapshot{Metadata: MetadataOf(s.View())},
	}, b.Bytes()
}

// A sink passes a snapshot to raft only if it is complete and matches its announcement,
// even after partial attempts.
func TestSnapshotSinkVerifies(t *testing.T) {
	r, err := New(testConfig(1), storage.NewMemory(), kv.NewStore())
	require.NoError(t, err)
	m, data := snapshotBytes(t, 20, "a")
	_, other := snapshotBytes(t, 20, "b")
	later, _ := snapshotBytes(t, 21, "a")
	otherConfig, _ := snapshotBytes(t, 20, "a")
	otherConfig.Snapshot.Metadata.ConfState.Voters = []uint64{2, 3}
	half := len(data) / 2
	for name, test := range map[string]struct {
		data []byte
		as   *raftpb.Message
		want string
	}{
		"halves of two states":  {append(data[:half:half], other[half:]...), m, "checksum"},
		"half":                  {data[:half], m, "truncated"},
		"another index":         {data, later, "was announced as"},
		"another configuration": {data, otherConfig, "was announced as"},
	} {
		sink, err := r.AcceptSnapshot(m)
		require.NoError(t, err)
		if _, err = sink.Write(test.data); err == nil {
			err = sink.Commit(test.as)
		}
		require.Error(t, err, "%s", name)
		require.Contains(t, err.Error(), test.want, "%s", name)
	}
	arrived, _ := r.inbox.dequeueAll()
	assert.LessOrEqual(t, len(arrived.calls), 0, "raft was told of a snapshot that is wrong")
	sink, err := r.AcceptSnapshot(m)
	require.NoError(t, err, "not needed at the beginning")
	require.True(t, sink.Needed(), "not needed at the beginning, %v", err)
	r.committed.Store(20)
	assert.False(t, sink.Needed(), "needed by a node that has committed as much")
}
