package replica

import (
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

const (
	// SlowAppendThreshold is the minimum latency of an append that counts as slow. A healthy disk
	// does not take this long for several appends in a row.
	SlowAppendThreshold = 100 * time.Millisecond
	// slowFactor is how many times longer than the quorum a slow node takes for an append.
	slowFactor = 4
	// maxSlowDuration is how long writes may be held up by the leader's own disk, in total, before
	// it transfers leadership.
	maxSlowDuration = 5 * time.Second
	// transferCooldown is the minimum time between two transfer attempts by a slow leader. A node
	// that received leadership through a transfer keeps it for as long, unless its WAL stalls.
	transferCooldown = 30 * time.Second
	// stallTimeouts is the number of election timeouts after which a single append counts as
	// stalled. The duration is clamped between minStallDuration and maxSlowDuration.
	stallTimeouts = 3
	// minStallDuration is long enough that a disk that is merely busy rarely exceeds it.
	minStallDuration = time.Second
)

// appendMonitor detects a leader whose disk is much slower than its followers' disks. It samples
// the latency of local appends, one at a time.
//
// A leader acknowledges a write only once the write is in its own log. If a quorum of followers
// commits an append long before that, the leader's disk is the bottleneck. Nodes that are equally
// slow see no such gap.
type appendMonitor struct {
	inFlight      *raftpb.Message // the append being measured, or nil
	startedAt     time.Time
	durable       bool          // whether inFlight has reached the local log
	elapsed       time.Duration // time since startedAt
	quorumLatency time.Duration // time until the followers alone committed inFlight; 0 until then

	lastLatency   time.Duration // latency of the last sampled append
	recentLatency time.Duration // the lower latency of the last two
	slowDuration  time.Duration // raised by slow appends, lowered by fast ones; at most maxSlowDuration
	cooldownUntil time.Time     // see transferCooldown
}

// start starts measuring an append, unless it has no entries or another one is being measured.
func (a *appendMonitor) start(m *raftpb.Message, now time.Time) {
	if a.inFlight != nil || len(m.GetEntries()) == 0 {
		return
	}
	a.inFlight = m
	a.startedAt = now
	a.durable = false
	a.elapsed = 0
	a.quorumLatency = 0
}

// observe updates the current measurement, and completes it once the append is durable.
func (a *appendMonitor) observe(now time.Time, committed uint64) {
	if a.inFlight == nil {
		return
	}
	a.elapsed = now.Sub(a.startedAt)

	entries := a.inFlight.GetEntries()
	switch {
	case a.durable && a.isSlow():
		a.slowDuration = min(a.slowDuration+a.elapsed, maxSlowDuration)
	case a.durable:
		a.slowDuration = max(0, a.slowDuration-max(a.elapsed, SlowAppendThreshold))
	case a.quorumLatency == 0 && committed >= entries[len(entries)-1].GetIndex():
		a.quorumLatency = max(a.elapsed, 1)
	}

	if a.durable {
		a.inFlight = nil
		a.recentLatency = min(a.lastLatency, a.elapsed)
		a.lastLatency = a.elapsed
	}
}

// isSlow reports whether the append in flight is taking much longer here than on the quorum.
func (a *appendMonitor) isSlow() bool {
	return a.inFlight != nil && a.quorumLatency > 0 && a.elapsed >= max(SlowAppendThreshold, slowFactor*a.quorumLatency)
}

// latency returns the lower latency of the last two appends, which filters out a single outlier,
// or the age of the append in flight if that is higher.
func (a *appendMonitor) latency() time.Duration {
	if a.inFlight == nil {
		return a.recentLatency
	}
	return max(a.recentLatency, a.elapsed)
}

// isWALStalled reports whether the append in flight has taken so long that the disk may be frozen.
func (c *core) isWALStalled() bool {
	limit := min(max(stallTimeouts*c.cfg.electionTimeout(), minStallDuration), maxSlowDuration)
	return c.appendMonitor.inFlight != nil && c.appendMonitor.elapsed >= limit
}

// transferIfSlow transfers leadership if a quorum of followers writes much faster than this node.
// Without such a quorum the node stays leader, because no other leader could commit any sooner.
func (c *core) transferIfSlow() {
	monitor := &c.appendMonitor
	if c.role != raft.StateLeader || c.transfer != nil || !monitor.isSlow() {
		return
	}

	// The cooldown keeps leadership from bouncing between slow nodes. A stalled leader acknowledges
	// no writes at all, so it ignores the cooldown and retries as soon as an attempt has failed.
	slowForLong := monitor.slowDuration+monitor.elapsed >= maxSlowDuration
	inCooldown := c.now.Before(monitor.cooldownUntil)
	if (!slowForLong || inCooldown) && !c.isWALStalled() {
		return
	}

	monitor.cooldownUntil = c.now.Add(transferCooldown)
	if candidates := transferCandidates(c.Status()); len(candidates) > 0 {
		c.cfg.Logger.Warn("transferring leadership because this node's disk is slow",
			"to", candidates[0], "append-latency", monitor.elapsed, "quorum-latency", monitor.quorumLatency)
		c.TransferLeadership(candidates[0], func(error) {})
	}
}
