package replica

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Replica runs a Core. One goroutine at a time has its turn with the core, and another applies
// entries to the store. With a journal, a third makes the log durable. Safe for concurrent use.
type Replica struct {
	cfg   Config
	store *kv.Store

	inbox *workQueue[coreWork] // for the core

	coreLock       chan struct{} // full while a goroutine uses the fields up to appending
	core           *core
	log            Log
	effects        effects
	inlineResults  []kv.Result // of applyInline
	wakeTimer      wakeTimer   // of the raft goroutine
	delayedCommits delayedCommits
	readHeartbeats readHeartbeats
	receivedAt     time.Duration  // coreWork.received of the work that the core is handling
	appendTimings  []appendTiming // in order

	applyQueue *workQueue[[]*applyTask] // for the apply goroutine
	walQueue   *workQueue[walWork]      // for the journal goroutine
	saved      savedSnapshots

	// Copies of the core's state for other goroutines.
	leader       atomic.Uint64
	committed    atomic.Uint64 // no other node has applied a higher index
	leaseExpiry  atomic.Int64  // relative to Core.began, in nanoseconds
	membership   atomic.Pointer[kvv1.Membership]
	snapshotView atomic.Pointer[kv.View] // to which a MsgSnap may refer

	applied           atomic.Uint64 // by the store
	leaseRequested    atomic.Bool   // a read has asked for the lease since the last tick
	leaseReads        atomic.Uint64 // answered under the lease without the core
	maxEntrySize      atomic.Uint64 // largest encoded entry that all peers accept
	admittedOps       atomic.Int64  // admitted and not yet answered
	admittedBytes     atomic.Int64
	uncontendedStreak atomic.Int64 // requests in a row that began while nothing was under way

	wg       sync.WaitGroup
	started  atomic.Bool
	stopping atomic.Bool
	failed   atomic.Bool
	quit     chan struct{} // closed to stop the raft goroutine
	done     chan struct{} // closed when all goroutines have ended
	stopOnce sync.Once
	failOnce sync.Once
	err      error // fatal error; read it after done is closed
}

// New returns a replica. The log and the store must match. Call Start to run it.
func New(cfg Config, log Log, store *kv.Store) (*Replica, error) {
	core, err := newCore(cfg, log, store.State(), store.Membership(), time.Now())
	if err != nil {
		return nil, err
	}
	r := &Replica{
		cfg: cfg, core: core, log: log, store: store,
		inbox: newWorkQueue((*coreWork).reset), applyQueue: newWorkQueue(resetSlice[*applyTask]), walQueue: newWorkQueue((*walWork).reset),
		coreLock: make(chan struct{}, 1), saved: savedSnapshots{lock: make(chan struct{}, 1)},
		wakeTimer: wakeTimer{timer: time.NewTimer(time.Hour)}, quit: make(chan struct{}), done: make(chan struct{}),
	}
	r.applied.Store(store.State().Index)
	r.saved.index.Store(store.State().Index)
	r.maxEntrySize.Store(noLimit)
	r.publish()
	r.membership.Store(store.Membership())
	return r, nil
}

// Leader returns the id of the leader that this node knows, or 0.
func (r *Replica) Leader() uint64 { return r.leader.Load() }

// Membership returns the newest membership that this node knows. It is shared and
// read-only.
func (r *Replica) Membership() *kvv1.Membership { return r.membership.Load() }

// SetMaxEntryBytes sets the largest encoded raft entry that all peers accept. Submit
// refuses larger writes, and packing respects the limit.
func (r *Replica) SetMaxEntryBytes(n uint64) {
	r.maxEntrySize.Store(n)
	r.enqueueCall(func(c *core) { c.maxEntrySize = n })
}

// Submit accepts writes for the log, in order, on the leader. If it returns nil, each
// Waiter is called once. Otherwise no write was accepted, and the error is ErrOverloaded,
// ErrFull, ErrNotLeader, ErrStopped or ErrTooLarge.
func (r *Replica) Submit(writes []Write) error {
	if r.stopping.Load() {
		return ErrStopped
	}
	limit, total, stores := r.maxEntrySize.Load(), int64(0), false
	for i := range writes {
		w := &writes[i]
		stores = stores || w.Command.AddsData()
		w.size = kv.CommandSize(&w.Command)
		if n := uint64(maxEntryOverhead + kv.HeaderSize + w.size); n > limit {
			return r.rejectOrRedirect(fmt.Errorf("%w: a size of %d bytes exceeds the limit of %d bytes", ErrTooLarge, n, limit))
		}
		total += int64(w.size)
	}
	if stores && r.cfg.CheckCapacity != nil {
		if err := r.cfg.CheckCapacity(r.admittedBytes.Load() + total); err != nil {
			return r.rejectOrRedirect(err)
		}
	}
	if err := r.admit(int64(len(writes)), total); err != nil {
		return err
	}
	queued := r.runOrEnqueue(true, func(e *coreWork) {
		if len(e.writes) == 0 {
			e.firstWriteAt = time.Now()
		}
		e.writes = append(e.writes, writes...)
	})
	if !queued {
		r.release(int64(len(writes)), total)
		return ErrStopped
	}
	return nil
}

// rejectOrRedirect returns err on the leader. Elsewhere it returns ErrNotLeader, because the leader
// may have more room and accept larger entries.
func (r *Replica) rejectOrRedirect(err error) error {
	if r.Leader() != r.cfg.ID {
		return ErrNotLeader
	}
	return err
}

// Read requests a linearizable read barrier on any node. The waiter is called when the
// store contains every write that was acknowledged before the call.
func (r *Replica) Read(w ReadWaiter) error {
	return r.submitRead(func(e *coreWork) { e.reads = append(e.reads, w) })
}

func (r *Replica) submitRead(add func(*coreWork)) error {
	if r.stopping.Load() {
		return ErrStopped
	}
	if err := r.admit(1, 0); err != nil {
		return err
	}
	if !r.runOrEnqueue(true, add) {
		r.release(1, 0)
		return ErrStopped
	}
	return nil
}

// canServeLeaseRead reports whether the store may be read now.
//
// Such a read is linearizable. After the read begins, canServeLeaseRead finds that the lease has
// not ended, so no other node leads at that moment. Every write that was acknowledged
// earlier, or shown by an earlier linearizable read, was therefore committed here. Its
// index is at most committed, because committed is published before any message tells
// others of it. It is at most applied, too, so the store contains it. Later events, even an
// election, are concurrent with the read.
func (r *Replica) canServeLeaseRead() bool {
	end := r.leaseExpiry.Load()
	return end > int64(time.Since(r.core.startTime)) && r.applied.Load() >= r.committed.Load()
}

// ReadUnderLease is a linearizable read on the leader. If now is true, the leader has the
// lease: read the store at once, the waiter is not called. Otherwise the waiter is called
// once, as with Read. Other nodes return ErrNotLeader.
func (r *Replica) ReadUnderLease(w ReadWaiter) (now bool, err error) {
	if !r.stopping.Load() && r.canServeLeaseRead() {
		r.leaseReads.Add(1)
		if !r.leaseRequested.Load() { // writing it each time would slow down other cores
			r.leaseRequested.Store(true)
		}
		return true, nil
	}
	if r.Leader() != r.cfg.ID {
		return false, ErrNotLeader
	}
	return false, r.submitRead(func(e *coreWork) { e.leaseReads = append(e.leaseReads, w) })
}

// admit counts operations that begin, or refuses them. A single request may exceed
// AdmissionBytes if nothing else is under way.
func (r *Replica) admit(ops, bytes int64) error {
	nowOps, nowBytes := r.admittedOps.Add(ops), r.admittedBytes.Add(bytes)
	if (nowOps > r.cfg.AdmissionOps && nowOps > ops) || (nowBytes > r.cfg.AdmissionBytes && nowBytes > bytes) {
		r.release(ops, bytes)
		return fmt.Errorf("%w: %d operations of %d bytes under way, admission-ops %d, admission-bytes %d",
			ErrOverloaded, nowOps-ops, nowBytes-bytes, r.cfg.AdmissionOps, r.cfg.AdmissionBytes)
	}
	if nowOps == ops {
		r.uncontendedStreak.Add(1)
	} else if r.uncontendedStreak.Load() > 0 { // writing it each time would slow down other cores
		r.uncontendedStreak.Store(0)
	}
	return nil
}

func (r *Replica) release(ops, bytes int64) {
	r.admittedOps.Add(-ops)
	r.admittedBytes.Add(-bytes)
}

// Step passes a message from a peer to raft.
func (r *Replica) Step(m *raftpb.Message) {
	// While there are other writes, an append arrives before those ahead of it are committed.
	lone := m.GetType() != raftpb.MsgApp || m.GetCommit() >= m.GetIndex()
	r.runOrEnqueue(lone, func(e *coreWork) {
		if e.receivedAt == 0 && m.GetType() == raftpb.MsgApp && len(m.GetEntries()) > 0 {
			e.receivedAt = time.Since(r.core.startTime)
		}
		e.messages = append(e.messages, m)
	})
}

// ReportUnreachable reports that messages to a peer get lost.
func (r *Replica) ReportUnreachable(id uint64) {
	r.enqueueCall(func(c *core) { c.ReportUnreachable(id) })
}

// ReportSnapshot reports whether a snapshot transfer to a peer succeeded.
func (r *Replica) ReportSnapshot(id uint64, ok bool) {
	r.enqueueCall(func(c *core) { c.ReportSnapshot(id, ok) })
}

// enqueueCall has the raft goroutine run f, or whoever has the next turn.
func (r *Replica) enqueueCall(f func(*core)) {
	r.inbox.enqueue(func(e *coreWork) { e.calls = append(e.calls, f) })
}

// callCore runs f like enqueueCall and waits for its reply. If ctx ends first, it runs
// abandon likewise and returns the reply that abandon causes. If the replica ends first, the
// outcome of f is unknown.
func callCore[T any](
	ctx context.Context, r *Replica, f func(c *core, reply func(T, error)), abandon func(c *core, cause error),
) (T, error) {
	type response struct {
		value T
		err   error
	}
	var none T
	ch := make(chan response, 2)
	reply := func(value T, err error) { ch <- response{value, err} }
	begun := false // read after done is closed
	r.enqueueCall(func(c *core) { begun = true; f(c, reply) })
	select {
	case a := <-ch:
		return a.value, a.err
	case <-r.done:
	case <-ctx.Done():
		if abandon == nil {
			return none, ctx.Err()
		}
		r.enqueueCall(func(c *core) { abandon(c, ctx.Err()) })
	}
	select {
	case a := <-ch:
		return a.value, a.err
	case <-r.done:
	}
	select {
	case a := <-ch: // replied before the replica ended
		return a.value, a.err
	default:
	}
	if begun {
		return none, ErrUnknownOutcome
	}
	return none, ErrStopped
}

// Init makes a cluster of its first members, this node among them, ordered by id, and returns its
// id. On a member of a cluster it changes nothing.
func (r *Replica) Init(ctx context.Context, members ...*kvv1.Member) (clusterID uint64, created bool, err error) {
	var id [8]byte
	if _, err := rand.Read(id[:]); err != nil {
		return 0, false, err
	}
	created, err = callCore(ctx, r, func(c *core, reply func(bool, error)) {
		created, err := c.Init(binary.LittleEndian.Uint64(id[:])|1, members...)
		r.membership.Store(c.membership)
		reply(created, err)
	}, nil)
	return r.Membership().GetClusterId(), created, err
}

// ChangeMembership changes the membership. It first waits until new voters have caught up. It
// returns when a majority knows the new configuration, so that any minority may fail.
func (r *Replica) ChangeMembership(ctx context.Context, next ChangeFunc) (*kvv1.Membership, error) {
	var ch *pendingChange
	return callCore(ctx, r, func(c *core, reply func(*kvv1.Membership, error)) {
		ch = c.ChangeMembership(next, reply)
	}, func(c *core, cause error) {
		c.CancelChange(ch, cause)
	})
}

// TransferLeadership hands leadership to a voter and returns when that node leads. If ctx
// ends first, the node may still take over.
func (r *Replica) TransferLeadership(ctx context.Context, to uint64) (term uint64, err error) {
	var done *pendingTransfer
	return callCore(ctx, r, func(c *core, reply func(uint64, error)) {
		done = c.TransferLeadership(to, func(err error) { reply(c.term, err) })
	}, func(c *core, cause error) { c.CancelTransfer(done, cause) })
}

// Status returns the replica's view of itself.
func (r *Replica) Status(ctx context.Context) (Status, error) {
	s, err := callCore(ctx, r, func(c *core, reply func(Status, error)) { reply(c.Status(), nil) }, nil)
	s.AdmittedOps, s.AdmittedBytes = uint64(max(0, r.admittedOps.Load())), uint64(max(0, r.admittedBytes.Load()))
	s.Counters.LeaseReads += r.leaseReads.Load()
	s.Counters.SnapshotsSaved = r.saved.count.Load()
	return s, err
}
