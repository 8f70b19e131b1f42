package replica

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

// Start starts the replica's goroutines, which inherit the caller's pprof labels.
func (r *Replica) Start() {
	r.started.Store(true)
	r.wg.Go(r.runRaft)
	r.wg.Go(r.runApply)
	if r.cfg.WAL != nil {
		r.wg.Go(r.runWAL)
	}
	go func() {
		r.wg.Wait()
		close(r.done)
	}()
}

// Done returns a channel that is closed when all of the replica's goroutines have exited.
func (r *Replica) Done() <-chan struct{} { return r.done }

// Err returns the fatal error that stopped the replica. It returns nil until Done is closed, and
// after a clean Stop.
func (r *Replica) Err() error {
	select {
	case <-r.done:
		return r.err
	default:
		return nil
	}
}

// Stop shuts the replica down gracefully and returns its fatal error, if any.
//
// A leader first transfers leadership to one of Status.Successors. Stop then waits for the
// operations in flight, and fails those that remain when ctx is done. It aborts a local snapshot
// that is being saved, but always waits for the current disk operation and for the installation of
// a snapshot received from the leader.
func (r *Replica) Stop(ctx context.Context) error {
	if !r.started.Load() {
		return nil
	}
	r.transferBeforeStop(ctx)
	r.stopping.Store(true)
	// Draining is best effort, so a timeout is not an error.
	_, _ = callCore(ctx, r, func(c *core, reply func(struct{}, error)) {
		c.Drain(sync.OnceFunc(func() { reply(struct{}{}, nil) }))
	}, nil)
	r.signalStop()
	<-r.done
	return r.err
}

// signalStop tells the Raft goroutine to exit. The other goroutines exit after it.
func (r *Replica) signalStop() { r.stopOnce.Do(func() { close(r.quit) }) }

// fail stops the replica with a fatal error.
func (r *Replica) fail(err error) {
	r.failOnce.Do(func() {
		r.failed.Store(true)
		r.err = err
		r.stopping.Store(true)
		r.cfg.Logger.Error("replica failed", "error", err)
		r.signalStop()
	})
}

// runRaft is the main loop of the Raft goroutine. It handles ticks, timers and the work that
// runOrEnqueue did not run inline.
func (r *Replica) runRaft() {
	defer r.applyQueue.close()
	defer r.walQueue.close()
	ticker := time.NewTicker(r.cfg.Tick)
	defer ticker.Stop()
	defer r.wakeTimer.timer.Stop()

	for {
		tick := false
		select {
		case <-r.quit:
			r.coreLock <- struct{}{} // never released, so the core is not run again
			r.failRemaining()
			return
		case <-r.inbox.wake:
			// Let runnable goroutines submit their writes and reads first, so that they share the
			// next proposal or ReadIndex round.
			runtime.Gosched()
		case <-ticker.C:
			tick = true
		case <-r.wakeTimer.timer.C:
		}
		r.coreLock <- struct{}{}
		r.runCore(tick)
		<-r.coreLock
	}
}

// minUncontendedStreak is the number of consecutive requests that must find nothing else in flight
// before the fast path is used. Without this hysteresis, the first of many concurrent clients
// would get a proposal to itself instead of being batched with the others.
const minUncontendedStreak = 16

// isUncontended reports whether this node is serving at most one client at a time.
func (r *Replica) isUncontended() bool {
	return r.admittedOps.Load() == 0 || r.uncontendedStreak.Load() >= minUncontendedStreak
}

// runOrEnqueue passes work to the core. It returns false if the replica has stopped.
//
// If allowInline is set, the node is uncontended and the core is idle, the calling goroutine runs
// the core itself. This fast path saves the latency of waking another goroutine. Otherwise the
// Raft goroutine handles the work in one batch with everything that arrives in the meantime.
func (r *Replica) runOrEnqueue(allowInline bool, add func(*coreWork)) bool {
	if !allowInline || !r.isUncontended() {
		return r.inbox.enqueue(add)
	}
	select {
	case r.coreLock <- struct{}{}:
	default:
		// The lock holder may already have emptied the inbox, so wake the Raft goroutine.
		return r.inbox.enqueue(add)
	}

	completed := false
	defer func() {
		if !completed {
			// A caller such as net/http recovers from panics, which would leave the process
			// running with a core in an inconsistent state.
			r.fail(errors.New("a panic interrupted the Raft state machine"))
		}
		<-r.coreLock
	}()
	ok := r.inbox.enqueueWithoutSignal(add)
	r.runCore(false)
	completed = true
	return ok
}

// runCore passes all queued work to the core and executes the resulting effects. The caller must
// hold coreLock.
func (r *Replica) runCore(tick bool) {
	if r.failed.Load() {
		return // the Raft goroutine is about to exit
	}
	work, _ := r.inbox.dequeueAll()
	r.dispatch(work)
	if tick {
		r.core.lease.requested = r.leaseRequested.Swap(false) || r.core.lease.requested
		r.core.Tick()
		r.maybeSaveSnapshot()
	}

	for !r.failed.Load() && r.core.Advance(time.Now(), &r.effects) {
		if err := r.executeEffects(&r.effects); err != nil {
			r.fail(err)
		}
	}

	r.maybeFinishIncoming()
	r.send(r.delayedCommits.takeDue(r.core.now))
	r.send(r.readHeartbeats.takeDue(r.core.now))
	r.wakeTimer.schedule(r.core.WakeAt(), r.core.now)
	r.wakeTimer.schedule(r.delayedCommits.deadline, r.core.now)
	r.wakeTimer.schedule(r.readHeartbeats.deadline, r.core.now)
	r.publish()
}

// wakeTimer wakes the Raft goroutine when core.WakeAt or a held message is due.
//
// In a busy process it is accurate to microseconds. An idle Go process on Linux sleeps in whole
// milliseconds, so a linger of 50µs adds about 1ms to the latency of a single client.
type wakeTimer struct {
	timer    *time.Timer
	deadline time.Time // the timer has fired if this is in the past
}

// schedule makes the timer fire no later than deadline. It ignores a zero deadline. The timer is
// never canceled, because resetting it for every write costs more than a few spurious wakeups.
func (w *wakeTimer) schedule(deadline, now time.Time) {
	if deadline.IsZero() {
		return
	}
	if isArmed := now.Before(w.deadline); isArmed && !deadline.Before(w.deadline) {
		return
	}
	w.deadline = deadline
	w.timer.Reset(time.Until(deadline))
}

// dispatch passes a batch of work to the core.
func (r *Replica) dispatch(work *coreWork) {
	r.receivedAt = work.receivedAt
	for _, m := range work.messages {
		r.readHeartbeats.recordResponse(m, r.core)
		r.core.Step(m)
	}
	for _, task := range work.applied {
		r.core.Applied(task)
	}
	for _, durable := range work.durable {
		if err := r.finishAppend(durable); err != nil {
			r.fail(err)
		}
	}
	r.dispatchRequests(work)
	for _, f := range work.calls {
		f(r.core)
	}
}

// dispatchRequests passes the client writes and reads in a batch of work to the core.
func (r *Replica) dispatchRequests(work *coreWork) {
	if len(work.writes) > 0 {
		r.core.Enqueue(work.writes, work.firstWriteAt)
	}
	for _, read := range work.reads {
		r.core.Read(read.waiter, read.arrivedAt)
	}
	for _, read := range work.leaseReads {
		r.core.ReadUnderLease(read.waiter, read.arrivedAt)
	}
}

// executeEffects performs the I/O that the core has requested. An error is fatal.
func (r *Replica) executeEffects(eff *effects) error {
	if eff.roleChanged {
		r.cfg.OnRoleChange(r.core.role, r.core.term)
	}
	if eff.membership != nil {
		r.membership.Store(eff.membership)
		r.cfg.OnMembershipChange(eff.membership)
	}

	for _, id := range eff.abandonedSnapshots {
		r.cfg.AbandonSnapshot(id)
	}

	// Publish before sending, because lease reads must see a commit index before any other node does.
	r.publish()
	messages := r.delayedCommits.filter(eff.messages, r.core)
	messages = r.readHeartbeats.filter(messages, r.core)
	r.send(messages)

	inline := r.canApplyInline(eff.applyTasks)
	if len(eff.applyTasks) > 0 && !inline {
		r.enqueueApplyTasks(eff.applyTasks...)
	}

	// Publish the new leader before failing the requests that will be redirected to it.
	if eff.leader != nil {
		r.leader.Store(*eff.leader)
		r.cfg.OnLeaderChange(*eff.leader)
	}
	r.notifyWaiters(eff)

	if eff.storageAppend != nil {
		if err := r.startAppend(eff.storageAppend, eff.snapshot); err != nil {
			return err
		}
	}

	// Apply last, so as not to delay a follower's acknowledgment, which the leader is waiting for.
	if inline {
		return r.applyInline(eff.applyTasks[0])
	}
	return nil
}

// send passes messages to the transport, which does not retain the slice.
func (r *Replica) send(messages []*raftpb.Message) {
	if len(messages) > 0 {
		r.cfg.Send(messages)
	}
}

// publish copies the parts of the core's state that other goroutines read without coreLock.
func (r *Replica) publish() {
	r.committed.Store(r.core.committed)
	r.leaseExpiry.Store(int64(r.core.leaseExpiry().Sub(r.core.startTime))) // negative without a lease
	r.sendsOldView.Store(r.core.snapshots.isSendingOutdated())
}

// notifyWaiters completes reads and failed writes. Successful writes are completed when they are
// applied; see respondToWrites.
func (r *Replica) notifyWaiters(eff *effects) {
	for _, failed := range eff.failedWrites {
		r.release(int64(len(failed.refs)), int64(failed.bytes))
		for _, ref := range failed.refs {
			ref.waiter.Done(ref.tag, kv.Result{}, failed.err)
		}
	}
	for _, reads := range eff.completedReads {
		r.release(int64(len(reads.waiters)), 0)
		for _, w := range reads.waiters {
			w.Ready(reads.err)
		}
	}
}

// failRemaining fails the operations that are still queued or in flight when the replica stops.
func (r *Replica) failRemaining() {
	r.stopping.Store(true)
	r.inbox.close()
	work, _ := r.inbox.dequeueAll()
	r.dispatchRequests(work)
	r.effects.reset()
	r.core.failAll(&r.effects)
	r.notifyWaiters(&r.effects)
}
