package replica

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

// Start starts the goroutines. They inherit the caller's pprof labels.
func (r *Replica) Start() {
	r.started.Store(true)
	r.wg.Go(r.runRaft)
	r.wg.Go(r.runApply)
	if r.cfg.WAL != nil {
		r.wg.Go(r.runWAL)
	}
	go func() { r.wg.Wait(); close(r.done) }()
}

// Done returns a channel that is closed when the replica has ended.
func (r *Replica) Done() <-chan struct{} { return r.done }

// Err returns the error that ended the replica. It is nil before Done is closed and after
// Stop.
func (r *Replica) Err() error {
	select {
	case <-r.done:
		return r.err
	default:
		return nil
	}
}

// Stop ends the replica. Until ctx ends, a leader hands over to the voter with the
// longest log, and pending operations complete. The remaining ones fail. Stop aborts a
// snapshot that is being saved, but waits for its current disk call. It also waits until
// a leader's snapshot is installed.
func (r *Replica) Stop(ctx context.Context) error {
	if !r.started.Load() {
		return nil
	}
	r.transferBeforeStop(ctx)
	r.stopping.Store(true)
	_, _ = callCore(ctx, r, func(c *core, reply func(struct{}, error)) { // a timeout is no error
		c.Drain(sync.OnceFunc(func() { reply(struct{}{}, nil) }))
	}, nil)
	r.signalStop()
	<-r.done
	return r.err
}

func (r *Replica) signalStop() { r.stopOnce.Do(func() { close(r.quit) }) }

// fail ends the replica with a fatal error.
func (r *Replica) fail(err error) {
	r.failOnce.Do(func() {
		r.failed.Store(true)
		r.err = err
		r.stopping.Store(true)
		r.cfg.Logger.Error("replica failed", "error", err)
		r.signalStop()
	})
}

// runRaft is the raft goroutine. It does what bring leaves to it, and all that depends on time.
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
			r.coreLock <- struct{}{} // for good
			r.failRemaining()
			return
		case <-r.inbox.wake:
			// Let runnable goroutines write or read, so that they share the next proposal or round.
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

// minUncontendedStreak is how many operations in a row must have been alone before the next one counts as lone. Otherwise the
// first of many callers would not wait for the others, and get a proposal of its own.
const minUncontendedStreak = 16

// isUncontended reports whether one client at a time writes or reads here, or none.
func (r *Replica) isUncontended() bool {
	return r.admittedOps.Load() == 0 || r.uncontendedStreak.Load() >= minUncontendedStreak
}

// runOrEnqueue adds work for the core, and returns false after the end. If the core is idle and the work is for a lone
// operation, the caller's goroutine does it: the operation then waits for no other goroutine. Otherwise the
// raft goroutine does the work, together with all that arrives meanwhile.
func (r *Replica) runOrEnqueue(lone bool, add func(*coreWork)) bool {
	if !lone || !r.isUncontended() {
		return r.inbox.enqueue(add)
	}
	select {
	case r.coreLock <- struct{}{}:
	default: // whoever has the turn may be done with the inbox
		return r.inbox.enqueue(add)
	}
	whole := false
	defer func() {
		if !whole {
			r.fail(errors.New("a panic left raft's work undone")) // net/http would survive it
		}
		<-r.coreLock
	}()
	ok := r.inbox.enqueueWithoutSignal(add)
	r.runCore(false)
	whole = true
	return ok
}

// runCore does all work that has arrived. The caller has the turn.
func (r *Replica) runCore(tick bool) {
	if r.failed.Load() {
		return // the raft goroutine ends
	}
	arrived, _ := r.inbox.dequeueAll()
	r.dispatch(arrived)
	if tick {
		r.core.lease.requested = r.leaseRequested.Swap(false) || r.core.lease.requested
		r.core.Tick()
	}
	for !r.failed.Load() && r.core.Advance(time.Now(), &r.effects) {
		if err := r.executeEffects(&r.effects); err != nil {
			r.fail(err)
		}
	}
	r.send(r.delayedCommits.takeDue(r.core.now))
	r.send(r.readHeartbeats.takeDue(r.core.now))
	r.wakeTimer.schedule(r.core.WakeAt(), r.core.now)
	r.wakeTimer.schedule(r.delayedCommits.deadline, r.core.now)
	r.wakeTimer.schedule(r.readHeartbeats.deadline, r.core.now)
	r.publish()
}

// wakeTimer wakes the raft goroutine for work that waits for more. In a busy process it is
// accurate to microseconds. An idle process on Linux sleeps for whole milliseconds: there
// a linger of 50 µs costs a lone client about 1 ms.
type wakeTimer struct {
	timer    *time.Timer
	deadline time.Time // it has rung if this has passed
}

// schedule sets the alarm to by, unless it rings earlier or by is zero. It never cancels the
// alarm, because resetting it for each write costs more than a few useless wake-ups.
func (a *wakeTimer) schedule(by, now time.Time) {
	if by.IsZero() || now.Before(a.deadline) && !by.Before(a.deadline) {
		return
	}
	a.deadline = by
	a.timer.Reset(time.Until(by))
}

// dispatch passes work to the core.
func (r *Replica) dispatch(e *coreWork) {
	r.receivedAt = e.receivedAt
	for _, m := range e.messages {
		r.readHeartbeats.recordResponse(m, r.core)
		r.core.Step(m)
	}
	for _, t := range e.applied {
		r.core.Applied(t)
	}
	for _, m := range e.durable {
		if err := r.finishAppend(m); err != nil {
			r.fail(err)
		}
	}
	r.dispatchRequests(e)
	for _, f := range e.calls {
		f(r.core)
	}
}

// dispatchRequests passes writes and reads to the core.
func (r *Replica) dispatchRequests(e *coreWork) {
	if len(e.writes) > 0 {
		r.core.Enqueue(e.writes, e.firstWriteAt)
	}
	for _, w := range e.reads {
		r.core.Read(w)
	}
	for _, w := range e.leaseReads {
		r.core.ReadUnderLease(w)
	}
}

// executeEffects carries out the effects.
func (r *Replica) executeEffects(eff *effects) error {
	if eff.membership != nil {
		r.membership.Store(eff.membership)
		if r.cfg.OnMembershipChange != nil {
			r.cfg.OnMembershipChange(eff.membership)
		}
	}
	r.publish() // before a MsgSnap leaves that refers to the core's view
	r.send(r.readHeartbeats.filter(r.delayedCommits.filter(eff.messages, r.core), r.core))
	here := r.canApplyInline(eff.applyTasks)
	if len(eff.applyTasks) > 0 && !here {
		r.enqueueApplyTasks(eff.applyTasks...)
	}
	if eff.leader != nil { // before the answers that send clients to the new leader
		r.leader.Store(*eff.leader)
		if r.cfg.OnLeaderChange != nil {
			r.cfg.OnLeaderChange(*eff.leader)
		}
	}
	r.notifyWaiters(eff)
	if eff.storageAppend != nil {
		if err := r.startAppend(eff.storageAppend, eff.snapshot); err != nil {
			return err
		}
	}
	if here { // after a follower's acknowledgement, for which the leader waits
		return r.applyInline(eff.applyTasks[0])
	}
	return nil
}

// maxInlineApplyBytes is how many bytes of entries the store takes in less time than another goroutine needs to wake up.
const maxInlineApplyBytes = 4 << 10

// canApplyInline reports whether tasks are a few small entries, for which the store is ready.
func (r *Replica) canApplyInline(tasks []*applyTask) bool {
	if !r.isUncontended() || len(tasks) != 1 || len(tasks[0].entries) == 0 || tasks[0].entries[0].GetIndex() != r.core.applied+1 {
		return false
	}
	bytes := 0
	for _, e := range tasks[0].entries {
		bytes += maxEntryOverhead + len(e.GetData())
	}
	return bytes <= maxInlineApplyBytes
}

// applyInline applies entries without the apply goroutine, which has none.
func (r *Replica) applyInline(t *applyTask) (err error) {
	if r.inlineResults, err = r.applyEntries(t, r.inlineResults); err != nil {
		r.failTask(t)
		return err
	}
	r.core.Applied(t)
	return nil
}

// enqueueApplyTasks passes tasks to the apply goroutine.
func (r *Replica) enqueueApplyTasks(tasks ...*applyTask) {
	r.applyQueue.enqueue(func(queue *[]*applyTask) { *queue = append(*queue, tasks...) })
}

// send passes messages to the transport, which does not keep the slice.
func (r *Replica) send(ms []*raftpb.Message) {
	if len(ms) > 0 {
		r.cfg.Send(ms)
	}
}

// publish copies the core's state for other goroutines.
func (r *Replica) publish() {
	r.committed.Store(r.core.committed)
	r.leaseExpiry.Store(int64(r.core.leaseExpiry().Sub(r.core.startTime))) // negative without a lease
	r.snapshotView.Store(r.core.snapshots.view)
}

// notifyWaiters completes reads and failed writes. The apply goroutine responds to applied ones.
func (r *Replica) notifyWaiters(eff *effects) {
	for _, a := range eff.failedWrites {
		r.release(int64(len(a.refs)), int64(a.bytes))
		for _, ref := range a.refs {
			ref.waiter.Done(ref.tag, kv.Result{}, a.err)
		}
	}
	for _, a := range eff.completedReads {
		r.release(int64(len(a.waiters)), 0)
		for _, w := range a.waiters {
			w.Ready(a.err)
		}
	}
}

// failRemaining fails all remaining operations when the replica ends.
func (r *Replica) failRemaining() {
	r.stopping.Store(true)
	r.inbox.close()
	left, _ := r.inbox.dequeueAll()
	r.dispatchRequests(left)
	r.effects.reset()
	r.core.failAll(&r.effects)
	r.notifyWaiters(&r.effects)
}

// runApply is the apply goroutine.
func (r *Replica) runApply() {
	var results []kv.Result
	for open := true; open; {
		<-r.applyQueue.wake
		var tasks *[]*applyTask
		tasks, open = r.applyQueue.dequeueAll()
		for _, t := range *tasks {
			if r.failed.Load() {
				r.failTask(t)
				continue
			}
			var err error
			if results, err = r.runApplyTask(t, results); err != nil {
				r.fail(err)
				r.failTask(t)
			}
		}
	}
}

// failTask fails the waiters of a task that will not run.
func (r *Replica) failTask(t *applyTask) {
	for _, f := range t.pending {
		if f == nil {
			continue
		}
		r.release(int64(len(f.refs)), int64(f.bytes))
		for _, ref := range f.refs {
			ref.waiter.Done(ref.tag, kv.Result{}, ErrUnknownOutcome)
		}
	}
}

func (r *Replica) runApplyTask(t *applyTask, results []kv.Result) ([]kv.Result, error) {
	switch {
	case t.takeView:
		view := r.store.View()
		r.enqueueCall(func(c *core) { c.ViewTaken(view) })
		return results, nil
	case t.saveSnapshot:
		r.saveInBackground(r.store.View())
		return results, nil
	case t.restore != nil:
		r.store.Restore(t.restore)
		r.applied.Store(t.restore.State().Index)
	}
	results, err := r.applyEntries(t, results)
	if err == nil {
		r.inbox.enqueue(func(e *coreWork) { e.applied = append(e.applied, t) })
	}
	return results, err
}

// applyEntries applies the entries of a task and answers their waiters.
func (r *Replica) applyEntries(t *applyTask, results []kv.Result) ([]kv.Result, error) {
	for i, e := range t.entries {
		if m := t.memberships[e.GetIndex()]; m != nil {
			r.store.SetMembership(e.GetIndex(), e.GetTerm(), m)
			r.applied.Store(e.GetIndex())
			continue
		}
		var err error
		results, err = r.store.Apply(e.GetIndex(), e.GetTerm(), e.GetData(), results[:0])
		if err != nil {
			return results, fmt.Errorf("entry %d cannot be applied: %w", e.GetIndex(), err)
		}
		r.applied.Store(e.GetIndex())
		if t.pending != nil && t.pending[i] != nil {
			r.respondToWrites(t, i, results)
		}
		clear(results) // releases the values
	}
	return results, nil
}

// respondToWrites calls the waiters of the i-th entry.
func (r *Replica) respondToWrites(t *applyTask, i int, results []kv.Result) {
	f := t.pending[i]
	t.pending[i] = nil
	applied := time.Since(r.core.startTime)
	r.release(int64(len(f.refs)), int64(f.bytes))
	for j, ref := range f.refs {
		ref.waiter.Done(ref.tag, results[j], nil)
	}
	r.core.histograms.recordWrites(f, t.committedAt, applied, time.Since(r.core.startTime))
	f.free()
}
