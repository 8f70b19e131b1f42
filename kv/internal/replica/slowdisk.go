package replica

import (
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

const (
	// SlowAppendThreshold is the shortest append that counts as slow. A disk in good order never takes that
	// long for one append after the other.
	SlowAppendThreshold = 100 * time.Millisecond
	// slowFactor is how many times longer than the others a slow node takes.
	slowFactor = 4
	// maxSlowDuration is how long writes wait for the leader's log alone before another node takes over.
	maxSlowDuration = 5 * time.Second
	// transferCooldown is the shortest time between two attempts of a slow node. A node that was handed leadership
	// keeps it for as long, unless its WAL stalls.
	transferCooldown = 30 * time.Second
	// stallTimeouts is the number of election timeouts after which a single append counts as stalled. The result is
	// kept between minStallDuration, which a busy disk rarely needs, and maxSlowDuration.
	stallTimeouts    = 3
	minStallDuration = time.Second
)

// appendMonitor measures how long this node's log takes for an append, one append at a time. A leader
// acknowledges a write only when the write is in its own log. So if a majority has an append long
// before, the others are quicker. Equally slow nodes don't notice a difference.
type appendMonitor struct {
	inFlight      *raftpb.Message // being measured, or nil
	startedAt     time.Time
	durable       bool
	elapsed       time.Duration // so far
	quorumLatency time.Duration // until a majority had the append without this node; 0 if it doesn't

	lastLatency, recentLatency time.Duration // of the last append, and of the shorter of the last two
	slowDuration               time.Duration // time of slow appends, less that of quick ones; at most maxSlowDuration
	cooldownUntil              time.Time     // no handover before
}

// start measures an append, unless another is being measured.
func (p *appendMonitor) start(m *raftpb.Message, now time.Time) {
	if p.inFlight == nil && len(m.GetEntries()) > 0 {
		p.inFlight, p.startedAt, p.durable, p.elapsed, p.quorumLatency = m, now, false, 0, 0
	}
}

// observe updates the measurement.
func (p *appendMonitor) observe(now time.Time, committed uint64) {
	if p.inFlight == nil {
		return
	}
	p.elapsed = now.Sub(p.startedAt)
	entries := p.inFlight.GetEntries()
	switch {
	case p.durable && p.isSlow():
		p.slowDuration = min(p.slowDuration+p.elapsed, maxSlowDuration)
	case p.durable:
		p.slowDuration = max(0, p.slowDuration-max(p.elapsed, SlowAppendThreshold))
	case p.quorumLatency == 0 && committed >= entries[len(entries)-1].GetIndex():
		p.quorumLatency = max(p.elapsed, 1)
	}
	if p.durable {
		p.inFlight, p.lastLatency, p.recentLatency = nil, p.elapsed, min(p.lastLatency, p.elapsed)
	}
}

// isSlow reports whether the append takes much longer here than on the others.
func (p *appendMonitor) isSlow() bool {
	return p.inFlight != nil && p.quorumLatency > 0 && p.elapsed >= max(SlowAppendThreshold, slowFactor*p.quorumLatency)
}

// latency returns the shorter time of the last two appends, or that of the one under way if it is longer.
func (p *appendMonitor) latency() time.Duration {
	if p.inFlight == nil {
		return p.recentLatency
	}
	return max(p.recentLatency, p.elapsed)
}

// isWALStalled reports whether the append in flight has taken so long that the disk may be frozen.
func (c *core) isWALStalled() bool {
	limit := min(max(stallTimeouts*c.cfg.electionTimeout(), minStallDuration), maxSlowDuration)
	return c.appendMonitor.inFlight != nil && c.appendMonitor.elapsed >= limit
}

// transferIfSlow transfers leadership if a majority of the others write much faster. Without such a majority the
// node keeps leading, because no other leader could commit any sooner.
func (c *core) transferIfSlow() {
	p := &c.appendMonitor
	if c.role != raft.StateLeader || c.transfer != nil || !p.isSlow() {
		return
	}
	// The pause keeps leadership from circling among slow nodes. A stalled leader acknowledges nothing at all, so
	// it tries again as soon as an attempt has failed.
	slowForLong := p.slowDuration+p.elapsed >= maxSlowDuration && !c.now.Before(p.cooldownUntil)
	if !slowForLong && !c.isWALStalled() {
		return
	}
	p.cooldownUntil = c.now.Add(transferCooldown)
	if heirs := transferCandidates(c.Status()); len(heirs) > 0 {
		c.cfg.Logger.Warn("this node's disk is slow: handing over leadership", "to", heirs[0], "append", p.elapsed,
			"others", p.quorumLatency)
		c.TransferLeadership(heirs[0], func(error) {})
	}
}
