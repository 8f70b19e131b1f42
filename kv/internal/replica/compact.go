package replica

// HardLogFactor is the maximum size of the log as a multiple of log-retention. Above it the
// log is cut, even if followers then need a snapshot.
const HardLogFactor = 4

// entryMemory estimates the memory of an entry without its data, in bytes.
const entryMemory = 128

func (c *Core) logBytes() uint64 {
	first, _ := c.log.FirstIndex()
	last, _ := c.log.LastIndex()
	return c.log.Bytes() + entryMemory*(last+1-first)
}

// compact drops applied entries when the log exceeds LogEntries or LogSize. It keeps the
// entries that live followers need, up to HardLogFactor times LogSize. Without that
// exception, a follower that joins under steady small writes would need one snapshot
// after another.
func (c *Core) compact() {
	first, err := c.log.FirstIndex()
	if err != nil || c.applied < first || c.logIsStale() {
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
	if bytes <= HardLogFactor*c.cfg.LogSize {
		to = min(to, c.neededFrom())
	} else {
		c.outrun(first, to)
	}
	if to < first {
		return
	}
	_ = c.log.Compact(to) // succeeds for an index of the log
}

// neededFrom returns the last index that no live follower needs.
func (c *Core) neededFrom() uint64 {
	needed := uint64(unlimited)
	c.visitProgress(func(p Progress) { needed = min(needed, c.needsFrom(p)) })
	return needed
}

// needsFrom returns the last index that a follower does not need: its match index, or the
// index of a snapshot that it is receiving or may resume.
func (c *Core) needsFrom(p Progress) uint64 {
	// A transfer below the match index is over, even if its report got lost.
	transfer := c.snap.transfers[p.ID].index
	switch {
	case p.ID == c.cfg.ID:
	case transfer > p.Match:
		return transfer
	case p.PendingSnapshot > 0:
		return p.PendingSnapshot
	case p.RecentActive:
		return p.Match
	}
	return unlimited
}

// outrunProblem is the Progress.Problem of a follower that was outrun.
const outrunProblem = "the log outgrew log-retention before the node caught up, so it needs another snapshot: " +
	"if it never catches up, raise log-retention or snapshot-rate"

// outrun marks and logs the followers that still need entries between first and to, where
// the log is about to be cut.
func (c *Core) outrun(first, to uint64) {
	c.visitProgress(func(p Progress) {
		if from := c.needsFrom(p); from+1 >= first && from < to {
			c.cutWithout[p.ID] = true
			c.cfg.Logger.Warn(outrunProblem, "peer", p.ID, "log-retention", c.cfg.LogSize, "kept", HardLogFactor*c.cfg.LogSize)
		}
	})
}

// forgetOutrun clears the marks of followers that have caught up.
func (c *Core) forgetOutrun() {
	if len(c.cutWithout) == 0 {
		return
	}
	last, _ := c.log.LastIndex()
	c.visitProgress(func(p Progress) {
		if caughtUp(p, last) {
			delete(c.cutWithout, p.ID)
		}
	})
}
