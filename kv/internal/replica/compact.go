package replica

// hardLimitFactor is the hard limit on the log's size, as a multiple of Config.LogSize. Above it,
// the log is compacted even if that forces followers to receive a snapshot.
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

// maybeCompact discards applied entries when the log exceeds Config.LogEntries or Config.LogSize.
//
// Up to the hard limit, it retains the entries that live followers still need. Without this
// exception, a follower that joins under a steady stream of small writes would need one snapshot
// after another.
func (c *core) maybeCompact() {
	first, err := c.log.FirstIndex()
	if err != nil || c.applied < first || c.isLogStale() {
		return
	}
	count := c.applied - first + 1
	size := c.logBytes()
	tooManyEntries := count > c.cfg.LogEntries+c.cfg.LogEntries/4 // the slack amortizes compactions
	tooLarge := size > c.cfg.LogSize
	if !tooManyEntries && !tooLarge {
		return
	}

	retain := min(count, c.cfg.LogEntries)
	if tooLarge {
		retain = min(retain, count-count/4-1)
	}
	compactIndex := c.applied - retain
	if size <= hardLimitFactor*c.cfg.LogSize {
		compactIndex = min(compactIndex, c.maxCompactIndex())
	} else {
		c.markCompactedPast(first, compactIndex, problemLogCompacted)
	}

	if compactIndex < first {
		return
	}
	_ = c.log.Compact(compactIndex) // cannot fail for an index within the log
	if tooLarge {
		c.counters.LogRetentionReached++
	}
}

// maxCompactIndex returns the highest index up to which the log can be compacted without
// discarding an entry that a live follower needs.
func (c *core) maxCompactIndex() uint64 {
	index := uint64(noLimit)
	c.visitProgress(func(p Progress) { index = min(index, c.maxCompactIndexFor(p)) })
	return index
}

// maxCompactIndexFor returns the last index that a follower no longer needs: the index of a
// snapshot that it is receiving or may resume, or else its match index. It returns noLimit for the
// leader itself, for an inactive follower, and for one whose next snapshot has been postponed.
func (c *core) maxCompactIndexFor(p Progress) uint64 {
	transferIndex := c.snapshots.transfers[p.ID].index
	switch {
	case p.ID == c.cfg.ID, c.recoveries.isBackingOff(p.ID):
		return noLimit
	case transferIndex > p.Match: // otherwise the transfer is over, even if it was never reported
		return transferIndex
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
				"log-retention", c.cfg.LogSize, "hard-limit", hardLimitFactor*c.cfg.LogSize)
		}
	})
}

// forgetCaughtUp forgets the problems and the backoffs of followers that have caught up since.
func (c *core) forgetCaughtUp() {
	if len(c.compactedPast) == 0 {
		return
	}
	last, _ := c.log.LastIndex()
	c.visitProgress(func(p Progress) {
		if isCaughtUp(p, last) {
			delete(c.compactedPast, p.ID)
			delete(c.recoveries.backoffs, p.ID)
		}
	})
}
