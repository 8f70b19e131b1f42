package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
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

// onlyChecksTiming is a reason to exempt a test from the race detector.
const onlyChecksTiming = "it only checks the timing of a long load, and shorter tests of the same code use the detector"

// network connects the replicas in a test. It delivers messages by calling Step directly, and
// streams snapshots in the background.
type network struct {
	mu                sync.RWMutex
	replicas          map[uint64]*Replica
	partitioned       []uint64 // nodes that can neither send nor receive
	snapshotTransfers sync.WaitGroup
}

func (n *network) send(from uint64, ms []*raftpb.Message) {
	for _, m := range ms {
		if to := n.route(from, m); to != nil {
			to.Step(m) // may call send recursively
		}
	}
}

// route returns the replica to which m must be delivered. It returns nil if m is dropped, or if it
// is a MsgSnap, for which route starts a transfer.
func (n *network) route(from uint64, m *raftpb.Message) *Replica {
	n.mu.RLock()
	defer n.mu.RUnlock()
	to := n.replicas[m.GetTo()]
	partitioned := slices.Contains(n.partitioned, from) || slices.Contains(n.partitioned, m.GetTo())
	switch {
	case to == nil, partitioned, n.hasRemoved(from, m.GetTo()):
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

// partition isolates exactly the given nodes, and reconnects all others.
func (n *network) partition(ids ...uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.partitioned = ids
}

// hasRemoved reports whether node by knows that node id was removed, in which case a real transport
// would have closed the connection.
func (n *network) hasRemoved(by, id uint64) bool {
	return slices.Contains(n.replicas[by].Membership().GetRemovedIds(), id)
}

func (n *network) transferSnapshot(from, to *Replica, m *raftpb.Message) {
	err := func() error {
		source, ok := from.OpenSnapshot(m, false)
		if !ok {
			return assert.AnError
		}
		sink, err := to.AcceptSnapshot(m)
		if err != nil {
			return err
		}
		if _, err := source.WriteTo(sink); err != nil {
			sink.Abort()
			return err
		}
		return sink.Commit(m)
	}()
	from.ReportSnapshot(m.GetTo(), err == nil)
}

// startReplicas starts empty replicas. If change is not nil, it can adjust each configuration.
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
	cfg.Tick = 50 * time.Millisecond // long enough to avoid spurious elections on a busy machine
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

// formCluster forms a cluster in which all replicas are voters and the first one is the leader.
func formCluster(tb testing.TB, all []*Replica) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, created, err := all[0].Init(ctx, memberFor(all[0].core))
	require.NoError(tb, err)
	require.True(tb, created, "Init did not create a cluster")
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

// chanWaiter is a Waiter and a ReadWaiter that sends each result to a channel.
type chanWaiter chan waiterResult

type waiterResult struct {
	result kv.Result
	err    error
}

func (w chanWaiter) Done(_ int, r kv.Result, err error) { w <- waiterResult{result: r, err: err} }
func (w chanWaiter) Ready(err error)                    { w <- waiterResult{err: err} }

func (chanWaiter) Gets() uint64 { return 1 }

func (chanWaiter) FailsFast() bool { return false }

// newPut returns a put with its size set, so that it can also be passed directly to core.Enqueue.
func newPut(key string, value []byte, w Waiter) Write {
	command := kv.Command{Kind: kv.KindPut, Key: []byte(key), Value: value}
	return Write{Command: command, Waiter: w, size: kv.CommandSize(&command)}
}

// put submits a put and waits for its result.
func put(r *Replica, key, value string) (kv.Result, error) {
	w := make(chanWaiter, 1)
	err := r.Submit([]Write{{
		Command: kv.Command{Kind: kv.KindPut, Key: []byte(key), Value: []byte(value)},
		Waiter:  w,
	}})
	if err != nil {
		return kv.Result{}, err
	}
	res := <-w
	return res.result, res.err
}

// read performs a linearizable read of a key.
func read(r *Replica, key string) (string, error) {
	w := make(chanWaiter, 1)
	if err := r.Read(w); err != nil {
		return "", err
	}
	if res := <-w; res.err != nil {
		return "", res.err
	}
	item, _, _ := r.store.Get([]byte(key))
	return string(item.Value), nil
}

// On a single node, an uncontended write completes entirely on the caller's goroutine.
func TestUncontendedWriteRunsInline(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		_, all := startReplicas(t, 1, nil)
		formCluster(t, all)
		synctest.Wait() // until the replica's goroutines are idle
		all[0].uncontendedStreak.Store(minUncontendedStreak)
		w := make(chanWaiter, 1)
		require.NoError(t, all[0].Submit([]Write{newPut("key", nil, w)}))
		assert.Len(t, w, 1, "results available when Submit returns")
	})
}

// If the fast path panics and the caller recovers, the replica must stop instead of hanging.
func TestPanicOnFastPathStopsReplica(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		cfg := testConfig(1)
		cfg.Send = func([]*raftpb.Message) {}
		r, err := New(cfg, storage.NewMemory(), kv.NewStore())
		require.NoError(t, err)
		r.Start()
		formCluster(t, []*Replica{r})
		synctest.Wait() // until the replica's goroutines are idle
		r.uncontendedStreak.Store(minUncontendedStreak)
		assert.Panics(t, func() { _ = r.Read(panickingWaiter{}) })
		<-r.Done()
		assert.Error(t, r.Err())
	})
}

type panickingWaiter struct{}

func (panickingWaiter) Ready(error) { panic("broken") }

func (panickingWaiter) Gets() uint64 { return 1 }

func (panickingWaiter) FailsFast() bool { return false }

// A leader that is out of memory rejects commands that add data. Followers that are out of memory
// still accept the leader's entries.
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
		wantErr error
	}{
		{command: kv.Command{Kind: kv.KindPut, Key: key}, wantErr: ErrFull},
		{command: kv.Command{Kind: kv.KindCompareAndSwap, Key: key, ExpectAbsent: true}, wantErr: ErrFull},
		{command: kv.Command{Kind: kv.KindBatch, Steps: steps}, wantErr: ErrFull},
		{command: kv.Command{Kind: kv.KindBatch, Steps: steps[:1]}},
		{command: kv.Command{Kind: kv.KindDelete, Key: key}},
	} {
		w := make(chanWaiter, 1)
		err := all[0].Submit([]Write{{Command: c.command, Waiter: w}})
		if err == nil {
			err = (<-w).err
		}
		assert.ErrorIs(t, err, c.wantErr, "kind %d with %d steps", c.command.Kind, len(c.command.Steps))
	}
	w := make(chanWaiter, 2)
	err = all[0].Submit([]Write{{Command: steps[1], Waiter: w}, {Command: steps[0], Waiter: w}})
	assert.ErrorIs(t, err, ErrFull, "a put that is submitted together with a delete")
	for _, r := range all {
		got, err := read(r, "key")
		assert.NoError(t, err, "node %d", r.cfg.ID)
		assert.Empty(t, got, "value on node %d after the delete", r.cfg.ID)
	}
}

// A follower that is out of memory or has a lower entry size limit must redirect the client to the
// leader instead of rejecting the write.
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
	assert.ErrorIs(t, err, ErrNotLeader, "write to a follower with a low entry size limit")
	all[1].SetMaxEntryBytes(noLimit)
	full.Store(true)
	_, err = put(all[1], "key", "value")
	assert.ErrorIs(t, err, ErrNotLeader, "write to a follower that is out of memory")
}

// Requests that exceed a limit are rejected, and leave nothing counted as admitted.
func TestAdmissionLimits(t *testing.T) {
	var logged testutil.LogBuffer
	_, all := startReplicas(t, 1, func(c *Config) {
		c.Logger = logged.Logger()
		c.AdmissionOps = 2
		c.AdmissionBytes = 1000
	})
	r := all[0]
	formCluster(t, all)
	r.SetMaxEntryBytes(500)
	_, err := put(r, "key", string(make([]byte, 500)))
	require.ErrorIs(t, err, ErrTooLarge)
	assert.ErrorContains(t, err, "exceeds the limit of 500 bytes")
	r.SetMaxEntryBytes(noLimit)
	// A single request may exceed the limit if nothing else is in flight.
	_, err = put(r, "key", string(make([]byte, 2000)))
	assert.NoError(t, err, "a single command above admission-bytes")
	results := make(chanWaiter, 3)
	require.NoError(t, r.Submit(slices.Repeat([]Write{newPut("key", nil, results)}, 3)), "a request above AdmissionOps")
	for range 3 {
		require.NoError(t, (<-results).err)
	}
	r.admittedBytes.Add(1000)
	_, err = put(r, "key", "v")
	assert.ErrorIs(t, err, ErrOverloaded, "a write above admission-bytes")
	r.admittedBytes.Add(-1000)
	r.admittedOps.Add(2)
	_, err = put(r, "key", "v")
	assert.ErrorIs(t, err, ErrOverloaded, "a write above AdmissionOps")
	_, err = read(r, "key")
	assert.ErrorIs(t, err, ErrOverloaded, "a read above AdmissionOps")
	r.admittedOps.Add(-2)
	status, err := r.Status(t.Context())
	require.NoError(t, err)
	assert.EqualValues(t, 2, status.Counters.AdmissionOpsReached)
	assert.NotZero(t, logged.Count(`msg="rejecting requests" reason="overloaded`))
	assert.Zero(t, r.admittedOps.Load())
	assert.Zero(t, r.admittedBytes.Load())
}

// If a majority loses committed writes, it can elect a leader that lacks them. A node that has
// applied those writes rejects this leader and reports why, but follows a later leader that has
// them (pitfall "Lost commits cause a tight loop of appends").
func TestLeaderWithoutAppliedEntries(t *testing.T) {
	env := formedCluster(t, 3)
	env.nodes[0].propose(1)
	env.nodes[0].advance()
	env.settle()
	c := env.nodes[1].core
	applied := c.applied
	term := c.term
	local, err := c.log.Entries(applied, applied+1, noLimit)
	require.NoError(t, err)
	stepAppend := func(leaderTerm, entryTerm uint64, data []byte) {
		c.Step(&raftpb.Message{
			Type:    raftpb.MsgApp.Enum(),
			From:    new(uint64(3)),
			To:      new(uint64(2)),
			Term:    &leaderTerm,
			Index:   new(applied - 1),
			LogTerm: &term,
			Entries: []*raftpb.Entry{{Index: &applied, Term: &entryTerm, Data: data}},
		})
		c.Step(&raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(3)), To: new(uint64(2)), Term: &leaderTerm})
	}
	stepAppend(term+1, term+1, local[0].GetData())
	require.EqualValues(t, 2, c.counters.MessagesRejected, "the append and the heartbeat must be rejected")
	stepAppend(term+2, term, []byte("different data with the same term"))
	require.EqualValues(t, 4, c.counters.MessagesRejected, "the append and the heartbeat must be rejected")
	require.Equal(t, problemMajorityLostWrites, c.Status().Problem)
	stepAppend(term+3, term, local[0].GetData())
	require.EqualValues(t, 4, c.counters.MessagesRejected, "a leader that has the entry must be accepted")
	require.Empty(t, c.Status().Problem)
}

// Raft would panic on a heartbeat whose commit index is beyond the log. The node rejects such
// heartbeats and logs only the first (pitfalls "Step trusts its input" and "A node that lost its
// data can vote twice").
func TestHeartbeatBeyondTheLog(t *testing.T) {
	c := newTestCluster(t, 1, 10, 1).nodes[0].core
	var logged bytes.Buffer
	c.cfg.Logger = slog.New(slog.NewTextHandler(&logged, nil))
	for range 10 {
		c.Step(&raftpb.Message{
			Type:   raftpb.MsgHeartbeat.Enum(),
			From:   new(uint64(2)),
			Term:   new(uint64(1)),
			Commit: new(uint64(99)),
		})
	}
	assert.EqualValues(t, 10, c.counters.MessagesRejected)
	assert.Equal(t, problemLostEntries, c.Status().Problem)
	assert.Equal(t, 1, strings.Count(logged.String(), "rejected a Raft message"), "number of log lines")
}

// Raft's info messages are logged at the debug level, and its fatal errors panic.
func TestRaftLogger(t *testing.T) {
	var out bytes.Buffer
	l := &raftLogger{log: slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))}
	for level, log := range map[string]func(...any){"DEBUG": l.Info, "WARN": l.Warning, "ERROR": l.Error} {
		out.Reset()
		log("term ", 7)
		assert.Contains(t, out.String(), "level="+level+" msg=raft text=\"term 7\"")
	}
	assert.PanicsWithValue(t, "term 7", func() { l.Panicf("term %d", 7) })
	assert.PanicsWithValue(t, "term 7", func() { l.Fatal("term ", 7) })
}

// A leader transfers leadership when it stops, and tries the other follower if one has just failed.
func TestStopTransfersLeadership(t *testing.T) {
	t.Parallel()
	for _, dead := range []uint64{0, 2, 3} {
		t.Run(fmt.Sprint(dead), func(t *testing.T) {
			t.Parallel()
			// Raft aborts a transfer after one election timeout, so make that long enough for a
			// busy machine.
			n, all := startReplicas(t, 3, func(c *Config) { c.Tick = 500 * time.Millisecond })
			formCluster(t, all)
			n.partition(dead)
			require.NoError(t, all[0].Stop(testutil.Context(t)))
			assert.NotContains(t, []uint64{0, 1, dead}, all[0].Leader())
			assert.ErrorIs(t, all[0].Submit([]Write{{Waiter: make(chanWaiter, 1)}}), ErrStopped)
		})
	}
}

// A call that the core started but did not reply to before the replica stopped has an unknown
// outcome. A call that never reached the core has no effect.
func TestCallInterruptedByStop(t *testing.T) {
	_, all := startReplicas(t, 1, nil)
	r := all[0]
	_, err := callCore(t.Context(), r, func(*core, func(int, error)) { r.signalStop() }, nil)
	assert.ErrorIs(t, err, ErrUnknownOutcome, "a call that was started")
	_, err = r.Status(t.Context())
	assert.ErrorIs(t, err, ErrStopped, "a call after the replica stopped")
}

// Node.Kill stops a replica with a context that is already done. If a call reached the core all the same,
// the killed leader could hand over, and a failover would have no downtime.
func TestCallWithDoneContextHasNoEffect(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		_, all := startReplicas(t, 3, nil)
		formCluster(t, all)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		require.ErrorIs(t, all[0].HandOver(ctx, 2), context.Canceled)
		synctest.Wait()
		assert.EqualValues(t, 1, all[1].Leader())
	})
}

// After a fatal error, committed writes that were not applied fail with an unknown outcome.
func TestFatalErrorNotifiesWaiters(t *testing.T) {
	r, err := New(testConfig(1), storage.NewMemory(), kv.NewStore())
	require.NoError(t, err)
	r.admittedOps.Add(1)
	applying := make(chanWaiter, 1)
	r.enqueueApplyTasks(&applyTask{
		entries: make([]*raftpb.Entry, 1),
		pending: []*pendingEntry{{refs: []waiterRef{{waiter: applying}}}},
	})
	r.fail(errors.New("broken"))
	r.applyQueue.close()
	r.runApply()
	assert.ErrorIs(t, (<-applying).err, ErrUnknownOutcome)
	assert.Zero(t, r.admittedOps.Load(), "operations in flight")
}

// leaderRecorder is a Waiter that records which leader the replica knows when it is called.
type leaderRecorder struct {
	replica *Replica
	leader  uint64
}

func (l *leaderRecorder) Done(int, kv.Result, error) { l.leader = l.replica.Leader() }

// By the time a write fails with ErrNotLeader, the replica must already report the new leader.
func TestLeaderIsPublishedBeforeRejection(t *testing.T) {
	r, err := New(testConfig(1), storage.NewMemory(), kv.NewStore())
	require.NoError(t, err)
	r.leader.Store(1)
	w := &leaderRecorder{replica: r}
	err = r.executeEffects(&effects{
		leader:       new(uint64(2)),
		failedWrites: []failedWrites{{refs: []waiterRef{{waiter: w}}, err: ErrNotLeader}},
	})
	assert.NoError(t, err)
	assert.EqualValues(t, 2, w.leader)
}

// If a peer's entry size limit is below PackSize, entries are packed to fit that peer.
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
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(entries), 2)
	for _, e := range entries {
		assert.LessOrEqual(t, proto.Size(e), limit, "size of entry %d", e.GetIndex())
	}
}

// Queued writes count against the admission limits, and fail once they can no longer be proposed.
func TestQueuedWritesAreCompleted(t *testing.T) {
	for _, c := range []struct {
		name      string
		interrupt func(*network, []*Replica)
		want      error
	}{
		{
			name:      "leadership lost",
			interrupt: func(n *network, _ []*Replica) { n.partition(1) },
			want:      ErrNotLeader,
		},
		{
			name: "stopped",
			interrupt: func(_ *network, all []*Replica) {
				ctx, cancel := context.WithCancel(context.Background())
				cancel()
				_ = all[0].Stop(ctx)
			},
			want: ErrStopped,
		},
		{
			name: "leadership transferred",
			interrupt: func(_ *network, all []*Replica) {
				_, _ = all[0].TransferLeadership(context.Background(), 2)
			},
			want: ErrNotLeader,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				n, all := startReplicas(t, 3, func(c *Config) {
					c.Batching.Strategy = BatchLinger
					c.Batching.Linger = time.Hour
					c.AdmissionOps = 3
				})
				formCluster(t, all)
				results := make(chanWaiter, 3)
				for range 3 {
					require.NoError(t, all[0].Submit([]Write{newPut("key", []byte("value"), results)}))
				}
				_, err := put(all[0], "key", "value")
				assert.ErrorIs(t, err, ErrOverloaded, "a write above AdmissionOps")
				status, err := all[0].Status(t.Context())
				require.NoError(t, err)
				assert.True(t, status.Overloaded)
				time.Sleep(time.Second)
				require.Empty(t, results, "writes that completed while lingering")

				c.interrupt(n, all)
				for range 3 {
					assert.ErrorIs(t, (<-results).err, c.want)
				}
				assert.Zero(t, all[0].admittedOps.Load(), "operations still admitted")
				assert.Zero(t, all[0].admittedBytes.Load(), "bytes still admitted")
			})
		})
	}
}

// snapshotBytes returns a MsgSnap and the encoded snapshot of a store at the given index.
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
		Type:     raftpb.MsgSnap.Enum(),
		From:     new(uint64(2)),
		To:       new(uint64(1)),
		Term:     new(uint64(3)),
		Snapshot: &raftpb.Snapshot{Metadata: MetadataOf(s.View())},
	}, b.Bytes()
}

// A sink only passes a snapshot to Raft if it is complete and matches its MsgSnap, even if it was
// assembled from several attempts.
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
		data    []byte
		message *raftpb.Message
		want    string
	}{
		"halves of two snapshots": {data: append(data[:half:half], other[half:]...), message: m, want: "checksum"},
		"truncated":               {data: data[:half], message: m, want: "truncated"},
		"wrong index":             {data: data, message: later, want: "was announced as"},
		"wrong configuration":     {data: data, message: otherConfig, want: "was announced as"},
	} {
		sink, err := r.AcceptSnapshot(m)
		require.NoError(t, err)
		if _, err = sink.Write(test.data); err == nil {
			err = sink.Commit(test.message)
		}
		require.ErrorContains(t, err, test.want, name)
	}
	arrived, _ := r.inbox.dequeueAll()
	assert.Empty(t, arrived.calls, "an invalid snapshot was passed to Raft")

	sink, err := r.AcceptSnapshot(m)
	require.NoError(t, err)
	require.True(t, sink.Needed(), "an empty node needs the snapshot")
	r.committed.Store(20)
	assert.False(t, sink.Needed(), "a node that has committed the snapshot's index does not need it")
}
