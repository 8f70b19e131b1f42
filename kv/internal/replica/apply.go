package replica

import (
	"fmt"
	"time"

	"raftlab/kv"
)

// maxInlineApplyBytes is the total size of entries that the store can apply in less time than it
// takes to wake the apply goroutine.
const maxInlineApplyBytes = 4 << 10

// canApplyInline reports whether tasks can skip the apply queue. That requires an uncontended node
// and a single task with a few small entries that directly follow the last applied one. The store
// must be idle, because Raft would stand still while it waited for the store's lock.
func (r *Replica) canApplyInline(tasks []*applyTask) bool {
	if !r.isUncontended() || len(tasks) != 1 {
		return false
	}
	entries := tasks[0].entries
	if len(entries) == 0 || entries[0].GetIndex() != r.core.applied+1 {
		return false
	}
	size := 0
	for _, e := range entries {
		size += maxEntryOverhead + len(e.GetData())
	}
	return size <= maxInlineApplyBytes && !r.store.IsBusy()
}

// applyInline applies entries on the goroutine that holds coreLock. The apply goroutine must have
// no entries left to apply; see canApplyInline.
func (r *Replica) applyInline(task *applyTask) (err error) {
	if r.inlineResults, err = r.applyEntries(task, r.inlineResults); err != nil {
		r.failTask(task)
		return err
	}
	r.core.Applied(task)
	return nil
}

// enqueueApplyTasks passes tasks to the apply goroutine.
func (r *Replica) enqueueApplyTasks(tasks ...*applyTask) {
	r.applyQueue.enqueue(func(queue *[]*applyTask) { *queue = append(*queue, tasks...) })
}

// runApply is the main loop of the apply goroutine.
func (r *Replica) runApply() {
	var results []kv.Result
	for open := true; open; {
		<-r.applyQueue.wake
		var tasks *[]*applyTask
		tasks, open = r.applyQueue.dequeueAll()
		for _, task := range *tasks {
			if r.failed.Load() {
				r.failTask(task)
				continue
			}
			var err error
			if results, err = r.runApplyTask(task, results); err != nil {
				r.fail(err)
				r.failTask(task)
			}
		}
		clear(*tasks) // the queue would keep their entries and snapshots in memory until the next batch
	}
}

// failTask fails the remaining waiters of a task that cannot be applied. Their entries are
// committed and other nodes may apply them, so the outcome is unknown.
func (r *Replica) failTask(task *applyTask) {
	for _, p := range task.pending {
		if p == nil {
			continue
		}
		r.release(int64(len(p.refs)), int64(p.bytes))
		for _, ref := range p.refs {
			ref.waiter.Done(ref.tag, kv.Result{}, ErrUnknownOutcome)
		}
	}
}

// runApplyTask runs one task from the apply queue and reports it to the core. It uses results as a
// buffer and returns it for reuse.
func (r *Replica) runApplyTask(task *applyTask, results []kv.Result) ([]kv.Result, error) {
	switch {
	case task.takeView:
		view := r.store.View()
		size := r.store.Size()
		r.enqueueCall(func(c *core) { c.ViewTaken(view, size) })
		return results, nil
	case task.saveSnapshot:
		r.saveInBackground()
		return results, nil
	case task.restore != nil:
		if err := r.restoreStore(task.restore); err != nil {
			return results, err
		}
	}

	results, err := r.applyEntries(task, results)
	if err == nil {
		r.inbox.enqueue(func(work *coreWork) { work.applied = append(work.applied, task) })
	}
	return results, err
}

// applyEntries applies the entries of a task to the store and notifies their waiters. It uses
// results as a buffer and returns it for reuse.
func (r *Replica) applyEntries(task *applyTask, results []kv.Result) ([]kv.Result, error) {
	for i, e := range task.entries {
		if m := task.memberships[e.GetIndex()]; m != nil {
			r.store.SetMembership(e.GetIndex(), e.GetTerm(), m)
			r.applied.Store(e.GetIndex())
			continue
		}

		var err error
		results, err = r.store.Apply(e.GetIndex(), e.GetTerm(), e.GetData(), results[:0])
		if err != nil {
			return results, fmt.Errorf("applying entry %d: %w", e.GetIndex(), err)
		}
		r.applied.Store(e.GetIndex())
		r.commandsApplied.Add(uint64(len(results)))
		if task.pending != nil && task.pending[i] != nil {
			r.respondToWrites(task, i, results)
		}
		clear(results) // so that the buffer does not keep values alive
	}
	if r.cfg.WAL != nil {
		r.unapplied.advance(r.applied.Load())
	}
	return results, nil
}

// respondToWrites passes the results of the task's i-th entry to the waiters of its writes.
func (r *Replica) respondToWrites(task *applyTask, i int, results []kv.Result) {
	p := task.pending[i]
	task.pending[i] = nil
	appliedAt := time.Since(r.core.startTime)

	r.release(int64(len(p.refs)), int64(p.bytes))
	for j, ref := range p.refs {
		ref.waiter.Done(ref.tag, results[j], nil)
	}

	r.core.histograms.recordWrites(p, task.committedAt, appliedAt, time.Since(r.core.startTime))
	p.free()
}
