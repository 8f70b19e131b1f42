package replica

import (
	"context"
	"math"
)

// unlimitedMemory is the default of Config.Memory.
type unlimitedMemory struct{}

func (unlimitedMemory) UnderPressure() bool { return false }
func (unlimitedMemory) Available() int64    { return math.MaxInt64 }
func (unlimitedMemory) ReleaseViews()       {}

// ReleaseUnneededLog relieves memory pressure at the lowest cost. It discards the applied entries
// that no live follower needs, and a snapshot that none is waiting for. It reports whether it
// released anything, which it does not if ctx is done or the replica has stopped.
func (r *Replica) ReleaseUnneededLog(ctx context.Context) bool {
	released, _ := callCore(ctx, r, func(c *core, reply func(bool, error)) { reply(c.ReleaseUnneededLog(), nil) }, nil)
	return released
}

// ReleaseLog is like ReleaseUnneededLog, but also makes lagging followers fall back on a snapshot, if
// the log is large enough for that to free the given number of bytes. It spares a snapshot that is
// being sent, and the entries that its recipient needs next.
func (r *Replica) ReleaseLog(ctx context.Context, bytes int64) bool {
	released, _ := callCore(ctx, r, func(c *core, reply func(bool, error)) { reply(c.ReleaseLog(bytes), nil) }, nil)
	return released
}

// ReleaseUnneededLog implements Replica.ReleaseUnneededLog.
func (c *core) ReleaseUnneededLog() bool {
	releasedView := !c.snapshots.isViewInUse() && c.releaseView()
	return c.releaseEntries(c.maxCompactIndex()) || releasedView
}

// ReleaseLog implements Replica.ReleaseLog.
func (c *core) ReleaseLog(bytes int64) bool {
	releasedView := !c.snapshots.isSending() && c.releaseView()
	if int64(c.logBytes()) < bytes {
		return releasedView
	}

	first, _ := c.log.FirstIndex()
	index := uint64(noLimit)
	c.visitProgress(func(p Progress) {
		catchUp, isCatchingUp := c.snapshots.catchUps[p.ID]
		if has := max(catchUp.index, p.Match); isCatchingUp && has+1 >= first {
			index = min(index, has)
		}
	})
	return c.releaseEntries(index) || releasedView
}

// releaseView drops the snapshot for followers, unless it is the same as the store and so costs
// nothing.
func (c *core) releaseView() bool {
	view := c.snapshots.view
	if view == nil || view.State().Index >= c.applied {
		return false
	}
	c.snapshots.dropView()
	return true
}

// releaseEntries discards the applied entries up to index, and reports whether there were any.
func (c *core) releaseEntries(index uint64) bool {
	first, _ := c.log.FirstIndex()
	index = min(index, c.applied)
	if index < first || c.isLogStale() {
		return false
	}
	c.markCompactedPast(first, index, problemLogReleased)
	_ = c.log.Compact(index) // cannot fail for an index within the log
	return true
}
