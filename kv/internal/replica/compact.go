package replica

// hardLimitFactor is the lowest hard limit on the log's size, as a multiple of Config.LogSize.
const hardLimitFactor = 4

// entryMemoryOverhead estimates the memory that an entry uses apart from its data, in bytes.
const entryMemoryOverhead = 128

// Values of Progress.Problem for a follower that still needed entries when they were discarded.
const (
	problemLogCompacted = "the log outgrew log-retention before the node caught up, so it needs another " +
		"snapshot. " + catchUpRemedy + "log-retention"
	problemLogReleased = "the leader ran short of memory before the node caught up, and will retry with a new " +
		"snapshot. " + catchUpRemedy + "memory-limit"

	catchUpRemedy = "Reduce the write rate, or speed up the node's link, disk or snapshot-rate. " +
		"If those already exceed the write rate, raise "
)

// logBytes estimates the memory that the log uses.
func (c *core) logBytes() uint64 {
	first, _ := c.log.FirstIndex()
	last, _ := c.log.LastIndex()
	return c.log.Bytes() + entryMemoryOverhead*(last+1-first)
}

// hardLimit returns the size above which the log is compacted even if followers still need it.
//
// While a follower recovers from a snapshot, the limit rises by the size of that snapshot. If the
// follower receives faster than clients write, they write less than that during the transfer, and its
// backlog shrinks from then on. Otherwise, no amount of log would help it.
func (c *core) hardLimit() uint64 {
	if c.cfg.CompactsUnconditionally {
		return c.cfg.LogSize
	}
	var largest uint64
	for _, t := range c.snapshots.transfers {
		largest = max(largest, t.size)
	}
	return hardLimitFactor*c.cfg.LogSize + largest
}

// maybeCompact discards applied entries when the log exceeds Config.LogEntries or Config.LogSize.
// See core.log for the entries that it must retain.
func (c *core) maybeCompact() {
	first, _ := c.log.FirstIndex()
	if c.applied < first || c.isLogStale() {
		return
	}
	count := c.applied - first + 1
	size := c.logBytes()
	if c.cfg.CompactsUnconditionally {
		// Only the share of the applied entries counts. Otherwise large writes in flight would displace
		// them all, and a follower that is one append behind would need a snapshot.
		last, _ := c.log.LastIndex()
		size = size / (last + 1 - first) * count
	}
	tooManyEntries := count > c.cfg.LogEntries+c.cfg.LogEntries/4 // the slack amortizes compactions
	tooLarge := size > c.cfg.LogSize
	if !tooManyEntries && !tooLarge {
		return
	}

	retain := min(count, c.cfg.LogEntries)
	if tooLarge {
		retain = min(retain, count-count/4-1)
	}
	target := c.applied - retain
	index := target
	if !c.cfg.CompactsUnconditionally {
		index = min(target, c.maxCompactIndex(0))
	}
	compacted := c.compact(index, problemLogCompacted)
	// Give up the slowest follower first, because the others may still catch up.
	for index < target && c.logBytes() > c.hardLimit() {
		index = min(target, c.maxCompactIndex(index+1))
		compacted = c.compact(index, problemLogCompacted)
	}
	if compacted {
		c.counters.LogRetentionReached++
	}
}

// compact discards the entries up to index, which must be applied, and reports whether there were any.
// The followers that still need them get the given problem, and their transfers are abandoned.
func (c *core) compact(index uint64, problem string) bool {
	first, _ := c.log.FirstIndex()
	if index < first {
		return false
	}
	c.markCompactedPast(first, index, problem)
	_ = c.log.Compact(index) // cannot fail for an index within the log
	c.snapshots.updateTransfers()
	return true
}

// maxCompactIndex returns the highest index up to which the log can be compacted without
// discarding an entry that a live follower needs. It disregards followers that are behind minIndex.
func (c *core) maxCompactIndex(minIndex uint64) uint64 {
	lowest := uint64(noLimit)
	c.visitProgress(func(p Progress) {
		if index := c.maxCompactIndexFor(p); index >= minIndex {
			lowest = min(lowest, index)
		}
	})
	return lowest
}

// maxCompactIndexFor returns the last index that a follower no longer needs: its match index, or the
// index of its snapshot if that is higher. It returns noLimit for the leader itself, for an inactive
// follower without a transfer, and for one whose next snapshot has been postponed.
func (c *core) maxCompactIndexFor(p Progress) uint64 {
	transfer, hasTransfer := c.snapshots.transfers[p.ID]
	switch {
	case p.ID == c.cfg.ID, c.recoveries.isBackingOff(p.ID):
		return noLimit
	case hasTransfer:
		return max(transfer.index, p.Match)
	case p.PendingSnapshot > 0:
		return p.PendingSnapshot
	case p.RecentActive:
		return p.Match
	}
	return noLimit
}

// markCompactedPast flags and logs the followers that still need entries from first to
// compactIndex, which are about to be discarded.
func (c *core) markCompactedPast(first, compactIndex uint64, problem string) {
	c.visitProgress(func(p Progress) {
		if index := c.maxCompactIndexFor(p); index+1 >= first && index < compactIndex {
			c.compactedPast[p.ID] = problem
			c.cfg.Logger.Warn("discarded entries that a follower still needs", "peer", p.ID, "reason", problem,
				"log-retention", c.cfg.LogSize, "hard-limit", c.hardLimit())
		}
	})
}

// forgetCaughtUp forgets the problems and the backoffs of followers that have caught up since.
func (c *core) forgetCaughtUp() {
	if len(c.compactedPast) == 0 {
		return
	}
	c.visitProgress(func(p Progress) {
		if c.isCaughtUp(p) {
			delete(c.compactedPast, p.ID)
			delete(c.recoveries.backoffs, p.ID)
		}
	})
}
