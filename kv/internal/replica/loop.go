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
	r.running.Go(r.runRaft)
	r.running.Go(r.runApply)
	if r.cfg.Journal != nil {
		r.running.Go(r.runJournal)
	}
	go func() { r.running.Wait(); close(r.done) }()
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
	r.handOver(ctx)
	r.stopping.Store(true)
	_, _ = askCore(ctx, r, func(c *Core, reply func(struct{}, error)) { // a timeout is no error
		c.Finish(sync.OnceFunc(func() { reply(struct{}{}, nil) }))
	}, nil)
	r.end()
	<-r.done
	return r.err
}

func (r *Replica) end() { r.stopOnce.Do(func() { close(r.quit) }) }

// fail ends the replica with a fatal error.
func (r *Replica) fail(err error) {
	r.failOnce.Do(func() {
		r.failed.Store(true)
		r.err = err
		r.stopping.Store(true)
		r.cfg.Logger.Error("replica failed", "error", err)
		r.end()
	})
}

// runRaft is the raft goroutine. It does what bring leaves to it, and all that depends on time.
func (r *Replica) runRaft() {
	defer r.tasks.close()
	defer r.journal.close()
	ticker := time.NewTicker(r.cfg.Tick)
	defer ticker.Stop()
	defer r.wake.timer.Stop()
	for {
		tick := false
		select {
		case <-r.quit:
			r.turn <- struct{}{} // for good
			r.drain()
			return
		case <-r.inbox.wake:
			// Let runnable goroutines write or read, so that they share the next proposal or round.
			runtime.Gosched()
		case <-ticker.C:
			tick = true
		case <-r.wake.timer.C:
		}
		r.turn <- struct{}{}
		r.round(tick)
		<-r.turn
	}
}

// loneAfter is how many operations in a row must have been alone before the next one counts as lone. Otherwise the
// first of many callers would not wait for the others, and get a proposal of its own.
const loneAfter = 16

// lone reports whether one client at a time writes or reads here, or none.
func (r *Replica) lone() bool { return r.ops.Load() == 0 || r.alone.Load() >= loneAfter }

// bring adds work for the core, and returns false after the end. If the core is idle and the work is for a lone
// operation, the caller's goroutine does it: the operation then waits for no other goroutine. Otherwise the
// raft goroutine does the work, together with all that arrives meanwhile.
func (r *Replica) bring(lone bool, add func(*raftWork)) bool {
	if !lone || !r.lone() {
		return r.inbox.put(add)
	}
	select {
	case r.turn <- struct{}{}:
	default: // whoever has the turn may be done with the inbox
		return r.inbox.put(add)
	}
	whole := false
	defer func() {
		if !whole {
			r.fail(errors.New("a panic left raft's work undone")) // net/http would survive it
		}
		<-r.turn
	}()
	ok := r.inbox.add(add)
	r.round(false)
	whole = true
	return ok
}

// round does all work that has arrived. The caller has the turn.
func (r *Replica) round(tick bool) {
	if r.failed.Load() {
		return // the raft goroutine ends
	}
	arrived, _ := r.inbox.take()
	r.deliver(arrived)
	if tick {
		r.core.lease.wanted = r.leaseWanted.Swap(false) || r.core.lease.wanted
		r.core.Tick()
	}
	for !r.failed.Load() && r.core.Advance(time.Now(), &r.eff) {
		if err := r.perform(&r.eff); err != nil {
			r.fail(err)
		}
	}
	r.send(r.delayed.take(r.core.now))
	r.send(r.rounds.take(r.core.now))
	r.wake.set(r.core.WakeAt(), r.core.now)
	r.wake.set(r.delayed.due, r.core.now)
	r.wake.set(r.rounds.due, r.core.now)
	r.publish()
}

// alarm wakes the raft goroutine for work that waits for more. In a busy process it is
// accurate to microseconds. An idle process on Linux sleeps for whole milliseconds: there
// a linger of 50 µs costs a lone client about 1 ms.
type alarm struct {
	timer *time.Timer
	at    time.Time // it has rung if this has passed
}

// set sets the alarm to by, unless it rings earlier or by is zero. It never cancels the
// alarm, because resetting it for each write costs more than a few useless wake-ups.
func (a *alarm) set(by, now time.Time) {
	if by.IsZero() || now.Before(a.at) && !by.Before(a.at) {
		return
	}
	a.at = by
	a.timer.Reset(time.Until(by))
}

// deliver passes work to the core.
func (r *Replica) deliver(e *raftWork) {
	r.received = e.received
	for _, m := range e.messages {
		r.rounds.answered(m, r.core)
		r.core.Step(m)
	}
	for _, t := range e.applied {
		r.core.Applied(t)
	}
	for _, m := range e.written {
		if err := r.appended(m); err != nil {
			r.fail(err)
		}
	}
	r.enqueue(e)
	for _, f := range e.calls {
		f(r.core)
	}
}

// enqueue passes writes and reads to the core.
func (r *Replica) enqueue(e *raftWork) {
	if len(e.writes) > 0 {
		r.core.Enqueue(e.writes, e.since)
	}
	for _, w := range e.reads {
		r.core.Read(w)
	}
	for _, w := range e.leased {
		r.core.ReadUnderLease(w)
	}
}

// perform carries out the effects.
func (r *Replica) perform(eff *Effects) error {
	if eff.Membership != nil {
		r.membership.Store(eff.Membership)
		if r.cfg.MembershipChanged != nil {
			r.cfg.MembershipChanged(eff.Membership)
		}
	}
	r.publish() // before a MsgSnap leaves that refers to the core's view
	r.send(r.rounds.hold(r.delayed.hold(eff.Messages, r.core), r.core))
	here := r.applicable(eff.Applies)
	if len(eff.Applies) > 0 && !here {
		r.queueTasks(eff.Applies...)
	}
	if eff.Leader != nil { // before the answers that send clients to the new leader
		r.leader.Store(*eff.Leader)
		if r.cfg.LeaderChanged != nil {
			r.cfg.LeaderChanged(*eff.Leader)
		}
	}
	r.respond(eff)
	if eff.Append != nil {
		if err := r.append(eff.Append, eff.Snapshot); err != nil {
			return err
		}
	}
	if here { // after a follower's acknowledgement, for which the leader waits
		return r.applyHere(eff.Applies[0])
	}
	return nil
}

// applyHereMax is how many bytes of entries the store takes in less time than another goroutine needs to wake up.
const applyHereMax = 4 << 10

// applicable reports whether tasks are a few small entries, for which the store is ready.
func (r *Replica) applicable(tasks []*ApplyTask) bool {
	if !r.lone() || len(tasks) != 1 || len(tasks[0].Entries) == 0 || tasks[0].Entries[0].GetIndex() != r.core.applied+1 {
		return false
	}
	bytes := 0
	for _, e := range tasks[0].Entries {
		bytes += entryFraming + len(e.GetData())
	}
	return bytes <= applyHereMax
}

// applyHere applies entries without the apply goroutine, which has none.
func (r *Replica) applyHere(t *ApplyTask) (err error) {
	if r.results, err = r.applyEntries(t, r.results); err != nil {
		r.abandon(t)
		return err
	}
	r.core.Applied(t)
	return nil
}

// queueTasks passes tasks to the apply goroutine.
func (r *Replica) queueTasks(tasks ...*ApplyTask) {
	r.tasks.put(func(queue *[]*ApplyTask) { *queue = append(*queue, tasks...) })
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
	r.leaseEnd.Store(int64(r.core.leaseEnd().Sub(r.core.began))) // negative without a lease
	r.view.Store(r.core.snap.view)
}

// respond completes reads and failed writes. The apply goroutine responds to applied ones.
func (r *Replica) respond(eff *Effects) {
	for _, a := range eff.Failed {
		r.release(int64(len(a.refs)), int64(a.bytes))
		for _, ref := range a.refs {
			ref.waiter.Done(ref.tag, kv.Result{}, a.err)
		}
	}
	for _, a := range eff.Reads {
		r.release(int64(len(a.Waiters)), 0)
		for _, w := range a.Waiters {
			w.Ready(a.Err)
		}
	}
}

// drain fails all remaining operations when the replica ends.
func (r *Replica) drain() {
	r.stopping.Store(true)
	r.inbox.close()
	left, _ := r.inbox.take()
	r.enqueue(left)
	r.eff.reset()
	r.core.stop(&r.eff)
	r.respond(&r.eff)
}

// runApply is the apply goroutine.
func (r *Replica) runApply() {
	var results []kv.Result
	for open := true; open; {
		<-r.tasks.wake
		var tasks *[]*ApplyTask
		tasks, open = r.tasks.take()
		for _, t := range *tasks {
			if r.failed.Load() {
				r.abandon(t)
				continue
			}
			var err error
			if results, err = r.applyTask(t, results); err != nil {
				r.fail(err)
				r.abandon(t)
			}
		}
	}
}

// abandon fails the waiters of a task that will not run.
func (r *Replica) abandon(t *ApplyTask) {
	for _, f := range t.waiters {
		if f == nil {
			continue
		}
		r.release(int64(len(f.refs)), int64(f.bytes))
		for _, ref := range f.refs {
			ref.waiter.Done(ref.tag, kv.Result{}, ErrUnknownOutcome)
		}
	}
}

func (r *Replica) applyTask(t *ApplyTask, results []kv.Result) ([]kv.Result, error) {
	switch {
	case t.View:
		view := r.store.View()
		r.onCore(func(c *Core) { c.Viewed(view) })
		return results, nil
	case t.save:
		r.saveInBackground(r.store.View())
		return results, nil
	case t.Restore != nil:
		r.store.Restore(t.Restore)
		r.applied.Store(t.Restore.State().Index)
	}
	results, err := r.applyEntries(t, results)
	if err == nil {
		r.inbox.put(func(e *raftWork) { e.applied = append(e.applied, t) })
	}
	return results, err
}

// applyEntries applies the entries of a task and answers their waiters.
func (r *Replica) applyEntries(t *ApplyTask, results []kv.Result) ([]kv.Result, error) {
	for i, e := range t.Entries {
		if m := t.Memberships[e.GetIndex()]; m != nil {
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
		if t.waiters != nil && t.waiters[i] != nil {
			r.respondEntry(t, i, results)
		}
		clear(results) // releases the values
	}
	return results, nil
}

// respondEntry calls the waiters of the i-th entry.
func (r *Replica) respondEntry(t *ApplyTask, i int, results []kv.Result) {
	f := t.waiters[i]
	t.waiters[i] = nil
	applied := time.Since(r.core.began)
	r.release(int64(len(f.refs)), int64(f.bytes))
	for j, ref := range f.refs {
		ref.waiter.Done(ref.tag, results[j], nil)
	}
	r.core.histograms.measureWrites(f, t.committed, applied, time.Since(r.core.began))
	f.free()
}
