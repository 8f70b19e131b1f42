package replica

import "context"

// ReleaseUnneededLog relieves memory pressure at the lowest cost. It discards the applied entries
// that no live follower needs, and a snapshot that none is waiting for. It reports whether it
// released anything, which it does not if ctx is done or the replica has stopped.
func (r *Replica) ReleaseUnneededLog(ctx context.Context) bool {
	released, _ := callCore(ctx, r, func(c *core, reply func(bool, error)) {
		reply(c.ReleaseUnneededLog(), nil)
	}, nil)
	return released
}

// HoldsSnapshot reports whether a snapshot that is being sent or saved may be keeping overwritten
// and deleted values in memory. It is safe for concurrent use.
func (r *Replica) HoldsSnapshot() bool { return r.sendsOldView.Load() || len(r.saved.lock) > 0 }

// ReleaseUnneededLog implements Replica.ReleaseUnneededLog.
func (c *core) ReleaseUnneededLog() bool {
	releasedView := !c.snapshots.isViewInUse() && c.releaseView()
	return c.releaseEntries(c.maxCompactIndex(0)) || releasedView
}

// releaseView drops the snapshot for followers, unless it is the same as the store and so costs
// nothing.
func (c *core) releaseView() bool {
	if !c.snapshots.isViewOutdated() {
		return false
	}
	c.snapshots.view = nil
	return true
}

// releaseEntries discards the applied entries up to index, and reports whether there were any.
func (c *core) releaseEntries(index uint64) bool {
	return !c.isLogStale() && c.compact(min(index, c.applied), problemLogReleased)
}
