package replica

import (
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

const (
	// SlowAppend is the shortest append that counts as slow. A disk in good order never takes that
	// long for one append after the other.
	SlowAppend = 100 * time.Millisecond
	// slowFactor is how many times longer than the others a slow node takes.
	slowFactor = 4
	// slowTime is how long writes wait for the leader's log alone before another node takes over.
	slowTime = 5 * time.Second
	// handOverPause is the shortest time between two attempts of a slow node. A node that was handed leadership
	// keeps it for as long, unless its WAL stalls.
	handOverPause = 30 * time.Second
	// stallTimeouts is the number of election timeouts after which a single append counts as stalled. The result is
	// kept between minStallTime, which a busy disk rarely needs, and slowTime.
	stallTimeouts = 3
	minStallTime  = time.Second
)

// pace measures how long this node's log takes for an append, one append at a time. A leader
// acknowledges a write only when the write is in its own log. So if a majority has an append long
// before, the others are quicker. Equally slow nodes don't notice a difference.
type pace struct {
	append  *raftpb.Message // being measured, or nil
	began   time.Time
	durable bool
	took    time.Duration // so far
	others  time.Duration // until a majority had the append without this node; 0 if it doesn't

	last, recent time.Duration // of the last append, and of the shorter of the last two
	late         time.Duration // time of slow appends, less that of quick ones; at most slowTime
	keepUntil    time.Time     // no handover before
}

// start measures an append, unless another is being measured.
func (p *pace) start(m *raftpb.Message, now time.Time) {
	if p.append == nil && len(m.GetEntries()) > 0 {
		p.append, p.began, p.durable, p.took, p.others = m, now, false, 0, 0
	}
}

// observe updates the measurement.
func (p *pace) observe(now time.Time, committed uint64) {
	if p.append == nil {
		return
	}
	p.took = now.Sub(p.began)
	entries := p.append.GetEntries()
	switch {
	case p.durable && p.slow():
		p.late = min(p.late+p.took, slowTime)
	case p.durable:
		p.late = max(0, p.late-max(p.took, SlowAppend))
	case p.others == 0 && committed >= entries[len(entries)-1].GetIndex():
		p.others = max(p.took, 1)
	}
	if p.durable {
		p.append, p.last, p.recent = nil, p.took, min(p.last, p.took)
	}
}

// slow reports whether the append takes much longer here than on the others.
func (p *pace) slow() bool {
	return p.append != nil && p.others > 0 && p.took >= max(SlowAppend, slowFactor*p.others)
}

// latest returns the shorter time of the last two appends, or that of the one under way if it is longer.
func (p *pace) latest() time.Duration {
	if p.append == nil {
		return p.recent
	}
	return max(p.recent, p.took)
}

// walStalled reports whether the append in flight has taken so long that the disk may be frozen.
func (c *Core) walStalled() bool {
	limit := min(max(stallTimeouts*c.cfg.electionTimeout(), minStallTime), slowTime)
	return c.pace.append != nil && c.pace.took >= limit
}

// handOverIfSlow transfers leadership if a majority of the others write much faster. Without such a majority the
// node keeps leading, because no other leader could commit any sooner.
func (c *Core) handOverIfSlow() {
	p := &c.pace
	if c.role != raft.StateLeader || c.transfer != nil || !p.slow() {
		return
	}
	// The pause keeps leadership from circling among slow nodes. A stalled leader acknowledges nothing at all, so
	// it tries again as soon as an attempt has failed.
	slowForLong := p.late+p.took >= slowTime && !c.now.Before(p.keepUntil)
	if !slowForLong && !c.walStalled() {
		return
	}
	p.keepUntil = c.now.Add(handOverPause)
	if heirs := heirs(c.Status()); len(heirs) > 0 {
		c.cfg.Logger.Warn("this node's disk is slow: handing over leadership", "to", heirs[0], "append", p.took,
			"others", p.others)
		c.Transfer(heirs[0], func(error) {})
	}
}
