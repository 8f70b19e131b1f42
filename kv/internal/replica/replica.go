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
	"golang.org/x/time/rate"

	"raftlab/internal/metric"
	"raftlab/kv"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Replica is one member of a Raft group. It runs the core, applies committed entries to the store
// and, if it has a WAL, makes the log durable. It is safe for concurrent use.
type Replica struct {
	cfg   Config
	store *kv.Store

	inbox *workQueue[coreWork] // consumed by the goroutine that holds coreLock

	// coreLock guards the fields in this group. It is a channel with a capacity of one: send to
	// acquire it and receive to release it.
	coreLock       chan struct{}
	core           *core
	log            Log
	early          earlyApply
	effects        effects
	inlineResults  []kv.Result // buffer reused by applyInline
	wakeTimer      wakeTimer
	delayedCommits delayedCommits
	readHeartbeats readHeartbeats
	receivedAt     time.Duration // coreWork.receivedAt of the work that the core is handling

	applyQueue *workQueue[[]*applyTask] // consumed by the apply goroutine
	walQueue   *workQueue[walWork]      // consumed by the WAL goroutine
	saved      savedSnapshots
	unapplied  unappliedLog
	incoming   atomic.Pointer[SnapshotSink] // the received snapshot that is being installed, or nil

	// Copies of the core's state, published for goroutines that do not hold coreLock.
	leader       atomic.Uint64
	committed    atomic.Uint64 // while this node leads, no other node has applied a higher index
	leaseExpiry  atomic.Int64  // in nanoseconds since core.startTime
	membership   atomic.Pointer[kvv1.Membership]
	sendsOldView atomic.Bool // see snapshotStorage.isSendingOutdated

	applied           atomic.Uint64 // last index that the store has applied
	commandsApplied   atomic.Uint64 // see Counters
	leaseRequested    atomic.Bool   // whether a read has used the lease since the last tick
	leaseReads        atomic.Uint64 // lease reads served on the fast path, without the core
	maxEntrySize      atomic.Uint64 // largest encoded entry that all peers accept
	admittedOps       atomic.Int64  // operations that were admitted and have not completed
	admittedBytes     atomic.Int64  // size of their commands
	overloaded        metric.Recent // admit has failed
	bytesRejections   atomic.Uint64 // admit has failed because of Config.AdmissionBytes
	opsRejections     atomic.Uint64 // admit has failed because of Config.AdmissionOps
	uncontendedStreak atomic.Int64  // consecutive requests admitted while no other was in flight

	overloadLog rate.Sometimes

	wg       sync.WaitGroup
	started  atomic.Bool
	stopping atomic.Bool
	failed   atomic.Bool
	quit     chan struct{} // closed to stop the Raft goroutine
	done     chan struct{} // closed when all goroutines have exited
	stopOnce sync.Once
	failOnce sync.Once
	err      error // the fatal error, if any; only valid after done is closed
}

// New returns a replica that takes ownership of log and applies it to store. The log must continue
// from the store's applied index. New fails if cfg is invalid. Call Start to run the replica.
func New(cfg Config, log Log, store *kv.Store) (*Replica, error) {
	c, err := newCore(cfg, log, store.State(), store.Membership(), time.Now())
	if err != nil {
		return nil, err
	}
	r := &Replica{
		cfg:        cfg,
		store:      store,
		inbox:      newWorkQueue((*coreWork).reset),
		coreLock:   make(chan struct{}, 1),
		core:       c,
		log:        log,
		wakeTimer:  wakeTimer{timer: time.NewTimer(time.Hour)},
		applyQueue: newWorkQueue(resetSlice[*applyTask]),
		walQueue:   newWorkQueue((*walWork).reset),
		saved:      savedSnapshots{lock: make(chan struct{}, 1), noRoomLog: rate.Sometimes{Interval: LimitLogInterval}},
		quit:       make(chan struct{}),
		done:       make(chan struct{}),

		overloadLog: rate.Sometimes{Interval: LimitLogInterval},
		early:       earlyApply{waitLog: rate.Sometimes{Interval: LimitLogInterval}},
	}
	r.applied.Store(store.State().Index)
	r.saved.index.Store(store.State().Index)
	r.saved.size.Store(store.Size())
	if cfg.WAL != nil {
		recovered, err := r.unapplied.addRecovered(log, store.State().Index)
		if err != nil {
			return nil, fmt.Errorf("reading the recovered log: %w", err)
		}
		r.saved.walBytes.Store(recovered) // or a node that restarts often would never save a snapshot
		r.saved.recoveredCommit = c.rn.BasicStatus().GetCommit()
	}
	r.maxEntrySize.Store(noLimit)
	r.publish()
	r.membership.Store(store.Membership())
	return r, nil
}

// Leader returns the ID of the current leader, or 0 if this node knows of none.
func (r *Replica) Leader() uint64 { return r.leader.Load() }

// Membership returns the latest membership known to this node. The result is shared and must not
// be modified.
func (r *Replica) Membership() *kvv1.Membership { return r.membership.Load() }

// SetMaxEntryBytes sets the size of the largest encoded Raft entry that all peers accept. Submit
// rejects writes that would exceed it, and packed entries stay within it.
func (r *Replica) SetMaxEntryBytes(n uint64) {
	r.maxEntrySize.Store(n)
	r.enqueueCall(func(c *core) { c.maxEntrySize = n })
}

// Submit submits writes to the leader's log; see Write.Stream for their order. If it returns nil, the
// Waiter of each write is called exactly once. Otherwise none of the writes was accepted, and the
// error matches ErrOverloaded, ErrFull, ErrNotLeader, ErrStopped or ErrTooLarge.
//
// The caller may reuse the slice once Submit returns, but must not modify the keys and values of a
// command until its Waiter is called.
func (r *Replica) Submit(writes []Write) error {
	if r.stopping.Load() {
		return ErrStopped
	}

	limit := r.maxEntrySize.Load()
	if r.cfg.ChunkSize > 0 {
		limit = min(limit, kv.MaxChunkedSize)
	}
	var totalBytes int64
	addsData := false
	for i := range writes {
		w := &writes[i]
		addsData = addsData || w.Command.AddsData()
		w.size = kv.CommandSize(&w.Command)
		if n := uint64(maxEntryOverhead + kv.HeaderSize + w.size); n > limit {
			err := fmt.Errorf("%w: a size of %d bytes exceeds the limit of %d bytes", ErrTooLarge, n, limit)
			return r.rejectOrRedirect(err)
		}
		totalBytes += int64(w.size)
	}
	if addsData {
		if err := r.cfg.CheckCapacity(r.admittedBytes.Load() + r.early.bytes.Load() + totalBytes); err != nil {
			return r.rejectOrRedirect(err)
		}
	}
	if err := r.admit(int64(len(writes)), totalBytes); err != nil {
		return err
	}

	accepted := r.runOrEnqueue(true, func(work *coreWork) {
		if len(work.writes) == 0 {
			work.firstWriteAt = time.Now()
		}
		work.writes = append(work.writes, writes...)
	})
	if !accepted {
		r.release(int64(len(writes)), totalBytes)
		return ErrStopped
	}
	return nil
}

// rejectOrRedirect returns err if this node is the leader. Any other node returns ErrNotLeader
// instead, because the leader may have more free space or accept larger entries.
func (r *Replica) rejectOrRedirect(err error) error {
	if r.Leader() != r.cfg.ID {
		return ErrNotLeader
	}
	return err
}

// Read requests a linearizable read barrier, and works on any node. If it returns nil, w is called
// exactly once: when the store contains every write that was acknowledged before the call, or when
// the read fails. Otherwise the error matches ErrOverloaded or ErrStopped.
func (r *Replica) Read(w ReadWaiter) error {
	read := pendingRead{waiter: w, arrivedAt: time.Since(r.core.startTime)}
	return r.submitRead(func(work *coreWork) { work.reads = append(work.reads, read) })
}

// submitRead admits one read and passes it to the core.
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

// canServeLeaseRead reports whether the store can be read right now without consulting the core.
//
// Such a read is linearizable. The check runs after the read has started and finds the lease
// unexpired, so no other node is leader at that moment. Every write that was acknowledged earlier,
// or observed by an earlier linearizable read, was therefore committed by this node. Its index is
// at most r.committed, which is published before any message reveals the commit to other nodes.
// The index is then also at most r.applied, so the store contains the write. Anything that happens
// later, even an election, is concurrent with the read.
func (r *Replica) canServeLeaseRead() bool {
	expiry := r.leaseExpiry.Load()
	return expiry > int64(time.Since(r.core.startTime)) && r.applied.Load() >= r.committed.Load()
}

// ReadUnderLease requests a linearizable read on the leader. If ready is true, the leader holds
// the lease: the caller can read the store immediately, and w.Ready is not called. Otherwise it
// behaves like Read, except that nodes other than the leader return ErrNotLeader.
func (r *Replica) ReadUnderLease(w ReadWaiter) (ready bool, err error) {
	if !r.stopping.Load() && r.canServeLeaseRead() {
		r.leaseReads.Add(1)
		r.core.histograms.recordGets(w.Gets(), 0, 0)
		// An unconditional store would bounce the cache line between CPUs.
		if !r.leaseRequested.Load() {
			r.leaseRequested.Store(true)
		}
		return true, nil
	}
	if r.Leader() != r.cfg.ID {
		return false, ErrNotLeader
	}
	read := pendingRead{waiter: w, arrivedAt: time.Since(r.core.startTime)}
	return false, r.submitRead(func(work *coreWork) { work.leaseReads = append(work.leaseReads, read) })
}

// admit counts a request against the admission limits, or returns ErrOverloaded. A single request
// may exceed the limits if nothing else is in flight.
func (r *Replica) admit(ops, bytes int64) error {
	totalOps := r.admittedOps.Add(ops)
	totalBytes := r.admittedBytes.Add(bytes)
	tooManyOps := totalOps > r.cfg.AdmissionOps && totalOps > ops
	tooManyBytes := totalBytes > r.cfg.AdmissionBytes && totalBytes > bytes
	if tooManyOps || tooManyBytes {
		r.release(ops, bytes)
		r.overloaded.Record()
		if tooManyBytes {
			r.bytesRejections.Add(1)
		}
		if tooManyOps {
			r.opsRejections.Add(1)
		}
		err := fmt.Errorf("%w: %d operations (%d bytes) are in flight; the limits are %d operations and admission-bytes=%d",
			ErrOverloaded, totalOps-ops, totalBytes-bytes, r.cfg.AdmissionOps, r.cfg.AdmissionBytes)
		r.overloadLog.Do(func() { r.cfg.Logger.Warn("rejecting requests", "reason", err) })
		return err
	}

	if totalOps == ops {
		r.uncontendedStreak.Add(1)
	} else if r.uncontendedStreak.Load() > 0 {
		// An unconditional store would bounce the cache line between CPUs.
		r.uncontendedStreak.Store(0)
	}
	return nil
}

// release undoes admit for operations that have completed.
func (r *Replica) release(ops, bytes int64) {
	r.admittedOps.Add(-ops)
	r.admittedBytes.Add(-bytes)
}

// Step passes a message from a peer to Raft. It takes ownership of m.
func (r *Replica) Step(m *raftpb.Message) {
	// An append that arrives before the entries ahead of it are committed shows that the leader is
	// pipelining concurrent writes.
	uncontended := m.GetType() != raftpb.MsgApp || m.GetCommit() >= m.GetIndex()
	r.runOrEnqueue(uncontended, func(work *coreWork) {
		if work.receivedAt == 0 && m.GetType() == raftpb.MsgApp && len(m.GetEntries()) > 0 {
			work.receivedAt = time.Since(r.core.startTime)
		}
		work.messages = append(work.messages, m)
	})
}

// ReportUnreachable tells Raft that messages to a peer are being dropped.
func (r *Replica) ReportUnreachable(id uint64) {
	r.enqueueCall(func(c *core) { c.ReportUnreachable(id) })
}

// ReportAppendsLost reports that the connection that carries appends to a peer has failed. A leader
// steps down if its writes have waited long for such connections, and its status then quotes reason.
func (r *Replica) ReportAppendsLost(id uint64, reason string) {
	r.enqueueCall(func(c *core) {
		c.ReportAppendsLost(id)
		c.recordAppendFailure(id, reason)
	})
}

// SuspectCrash reports that a peer appears to have crashed. If it is the leader, this node starts
// an election as soon as no lease depends on it. A false report is safe.
func (r *Replica) SuspectCrash(id uint64) {
	r.enqueueCall(func(c *core) { c.SuspectCrash(id) })
}

// ReportSnapshot tells Raft whether a snapshot transfer to a peer succeeded.
func (r *Replica) ReportSnapshot(id uint64, ok bool) {
	r.enqueueCall(func(c *core) { c.ReportSnapshot(id, ok) })
}

// enqueueCall schedules f to be run by the next goroutine that runs the core.
func (r *Replica) enqueueCall(f func(*core)) {
	r.inbox.enqueue(func(work *coreWork) { work.calls = append(work.calls, f) })
}

// callCore schedules f like enqueueCall and waits for it to reply.
//
// If ctx is already done, f does not run. If ctx is done before the reply, callCore schedules cancel and
// returns the reply that cancel triggers, or just returns the context's error if cancel is nil. If the
// replica stops first, it returns ErrUnknownOutcome if f has run and ErrStopped if it has not.
func callCore[T any](
	ctx context.Context, r *Replica, f func(c *core, reply func(T, error)), cancel func(c *core, cause error),
) (T, error) {
	type result struct {
		value T
		err   error
	}
	var zero T
	if err := ctx.Err(); err != nil {
		return zero, err
	}
	results := make(chan result, 2)
	reply := func(value T, err error) { results <- result{value: value, err: err} }
	called := false // only read after r.done is closed
	r.enqueueCall(func(c *core) {
		called = true
		f(c, reply)
	})

	select {
	case res := <-results:
		return res.value, res.err
	case <-r.done:
	case <-ctx.Done():
		if cancel == nil {
			return zero, ctx.Err()
		}
		r.enqueueCall(func(c *core) { cancel(c, ctx.Err()) })
	}

	select {
	case res := <-results:
		return res.value, res.err
	case <-r.done:
	}

	// The replica has stopped, but f may have replied just before.
	select {
	case res := <-results:
		return res.value, res.err
	default:
	}
	if called {
		return zero, ErrUnknownOutcome
	}
	return zero, ErrStopped
}

// Init bootstraps a cluster with a random ID. The members must be sorted by ID and include this
// node. If the node already belongs to a cluster, Init returns that cluster's ID and changes
// nothing. It fails with ErrRejected if the node is in the middle of joining one.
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

// ChangeMembership makes a membership change on the leader and returns the new membership. It
// first waits for the nodes that will become voters to catch up. It returns once a quorum knows
// the new configuration, so that any minority may then fail.
//
// It fails with ErrNotLeader on other nodes, with ErrRejected if the change is not allowed, and
// with ErrUnknownOutcome if the change may still take effect.
func (r *Replica) ChangeMembership(ctx context.Context, next ChangeFunc) (*kvv1.Membership, error) {
	var change *pendingChange
	start := func(c *core, reply func(*kvv1.Membership, error)) { change = c.ChangeMembership(next, reply) }
	cancel := func(c *core, cause error) { c.CancelChange(change, cause) }
	return callCore(ctx, r, start, cancel)
}

// TransferLeadership transfers leadership to a voter and returns the term once that node is the
// leader. It fails with ErrNotLeader on a follower, and with ErrRejected if the transfer is not
// allowed or does not succeed. If ctx is done first, the voter may still take over.
//
// Writes wait during the transfer. It lasts at most five election timeouts, and after each of them it
// goes on only if the voter's pace suffices to catch up within the rest.
func (r *Replica) TransferLeadership(ctx context.Context, to uint64) (term uint64, err error) {
	return r.transferLeadership(ctx, to, maxTransferAttempts)
}

// HandOver is like TransferLeadership, but gives up after one election timeout. It is for a node
// that decides by itself to give up leadership, and can try another successor.
func (r *Replica) HandOver(ctx context.Context, to uint64) error {
	_, err := r.transferLeadership(ctx, to, 1)
	return err
}

func (r *Replica) transferLeadership(ctx context.Context, to uint64, maxAttempts int) (term uint64, err error) {
	var transfer *pendingTransfer
	start := func(c *core, reply func(uint64, error)) {
		transfer = c.TransferLeadership(to, maxAttempts, func(err error) { reply(c.term, err) })
	}
	cancel := func(c *core, cause error) { c.CancelTransfer(transfer, cause) }
	return callCore(ctx, r, start, cancel)
}

// Status returns the current status of the replica. It fails if ctx is done or the replica has
// stopped.
func (r *Replica) Status(ctx context.Context) (Status, error) {
	s, err := callCore(ctx, r, func(c *core, reply func(Status, error)) { reply(c.Status(), nil) }, nil)
	s.AdmittedOps = uint64(max(0, r.admittedOps.Load()))
	s.AdmittedBytes = uint64(max(0, r.admittedBytes.Load()))
	s.Counters.AdmissionBytesReached = r.bytesRejections.Load()
	s.Counters.AdmissionOpsReached = r.opsRejections.Load()
	s.Overloaded = r.overloaded.Occurred()
	s.Counters.CommandsApplied = r.commandsApplied.Load()
	s.Counters.LeaseReads += r.leaseReads.Load()
	s.Counters.SnapshotsSaved = r.saved.count.Load()
	return s, err
}
