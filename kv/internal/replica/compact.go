package replica

// hardLimitFactor is the maximum size of the log as a multiple of log-retention. Above it the
// log is cut, even if followers then need a snapshot.
const hardLimitFactor = 4

// entryMemoryOverhead estimates the memory of an entry without its data, in bytes.
const entryMemoryOverhead = 128

func (c *core) logBytes() uint64 {
	first, _ := c.log.FirstIndex()
	last, _ := c.log.LastIndex()
	return c.log.Bytes() + entryMemoryOverhead*(last+1-first)
}

// maybeCompact drops applied entries when the log exceeds LogEntries or LogSize. It keeps the
// entries that live followers need, up to hardLimitFactor times LogSize. Without that
// exception, a follower that joins under steady small writes would need one snapshot
// after another.
func (c *core) maybeCompact() {
	first, err := c.log.FirstIndex()
	if err != nil || c.applied < first || c.isLogStale() {
		return
	}
	count, bytes := c.applied-first+1, c.logBytes()
	if count <= c.cfg.LogEntries+c.cfg.LogEntries/4 && bytes <= c.cfg.LogSize {
		return
	}
	keep := min(count, c.cfg.LogEntries)
	if bytes > c.cfg.LogSize {
		keep = min(keep, count-count/4-1)
	}
	to := c.applied - keep
	if bytes <= hardLimitFactor*c.cfg.LogSize {
		to = min(to, c.maxCompactIndex())
	} else {
		c.markCompactedPast(first, to)
	}
	if to < first {
		return
	}
	_ = c.log.Compact(to) // succeeds for an index of the log
}

// maxCompactIndex returns the last index that no live follower needs.
func (c *core) maxCompactIndex() uint64 {
	needed := uint64(noLimit)
	c.visitProgress(func(p Progress) { needed = min(needed, c.maxCompactIndexFor(p)) })
	return needed
}

// maxCompactIndexFor returns the last index that a follower does not need: its match index, or the
// index of a snapshot that it is receiving or may resume.
func (c *core) maxCompactIndexFor(p Progress) uint64 {
	// A transfer below the match index is over, even if its report got lost.
	transfer := c.snapshots.transfers[p.ID].index
	switch {
	case p.ID == c.cfg.ID:
	case transfer > p.Match:
		return transfer
	case p.PendingSnapshot > 0:
		return p.PendingSnapshot
	case p.RecentActive:
		return p.Match
	}
	return noLimit
}

// problemLogCompacted is the Progress.Problem of a follower that was outrun.
const problemLogCompacted = "the log outgrew log-retention before the node caught up, so it needs another snapshot: " +
	"if it never catches up, raise log-retention or snapshot-rate"

// markCompactedPast marks and logs the followers that still need entries between first and to, where
// the log is about to be cut.
func (c *core) markCompactedPast(first, to uint64) {
	c.visitProgress(func(p Progress) {
		if from := c.maxCompactIndexFor(p); from+1 >= first && from < to {
			c.compactedPast[p.ID] = true
			c.cfg.Logger.Warn(problemLogCompacted, "peer", p.ID, "log-retention", c.cfg.LogSize, "kept", hardLimitFactor*c.cfg.LogSize)
		}
	})
}

// clearCompactedPast clears the marks of followers that have caught up.
func (c *core) clearCompactedPast() {
	if len(c.compactedPast) == 0 {
		return
	}
	last, _ := c.log.LastIndex()
	c.visitProgress(func(p Progress) {
		if isCaughtUp(p, last) {
			delete(c.compactedPast, p.ID)
		}
	})
}
