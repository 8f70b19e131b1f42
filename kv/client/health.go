package client

import (
	"cmp"
	"slices"
	"sync"
	"time"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	// probeInterval is the pause after a probe that failed.
	probeInterval = 250 * time.Millisecond

	// probeTimeout is longer than the three election timeouts after which a node rejects a read by
	// default, so it expires only if the node is silent.
	probeTimeout = 5 * time.Second

	// maxNonMemberProbeTime ends the probes of a node that is neither an endpoint nor a known member.
	// It may have been removed from the cluster.
	maxNonMemberProbeTime = time.Minute

	// probeKey is unlikely to exist, which keeps the response to a probe small.
	probeKey = "\x00probe"
)

// A health tells which calls a node is trusted with. The values go from best to worst.
type health uint32

const (
	healthy   health = iota // all calls
	staleOnly               // stale reads, which need no contact with a quorum
	suspected               // none
)

// isAtLeast reports whether the node's health is h or better.
func (n *node) isAtLeast(h health) bool { return health(n.health.Load()) <= h }

// suspect makes the router avoid n until it has passed a probe. It interrupts no call, and does not
// move the target.
func (c *Client) suspect(n *node) {
	if ring := *c.router.ring.Load(); len(ring) == 1 && ring[0] == n {
		return // calls have nowhere else to go
	}
	if health(n.health.Swap(uint32(suspected))) == healthy {
		c.spawn(func() { c.probeUntilHealthy(n) })
	}
}

// suspectLeaderOf handles a read that n has rejected for lack of a leader. That leader may be silent,
// so it ranks below n, which does respond, until it has passed a probe. The leader is presumably the
// target. If n itself is the target, it may be any other node.
func (c *Client) suspectLeaderOf(n *node) {
	ring := *c.router.ring.Load()
	if len(ring) == 1 && ring[0] == n || !n.isAtLeast(healthy) {
		return
	}
	demote := func(n *node, to health) {
		if n.health.CompareAndSwap(uint32(healthy), uint32(to)) {
			c.spawn(func() { c.probeUntilHealthy(n) })
		}
	}
	target := c.router.target.Load()
	for _, other := range ring {
		if other != n && (other == target || n == target) {
			demote(other, suspected)
		}
	}
	demote(n, staleOnly)
}

// probeUntilHealthy runs for as long as n is not healthy, and only it makes n healthy again.
func (c *Client) probeUntilHealthy(n *node) {
	defer n.health.Store(uint32(healthy))

	// No call is faster than a stale read, so a node is of no use while that exceeds the attempt
	// timeout. A linearizable read also waits for a quorum, which the client's calls may never need.
	staleTimeout := cmp.Or(c.cfg.AttemptTimeout, probeTimeout)
	linearizableTimeout := max(c.cfg.AttemptTimeout, probeTimeout)

	start := time.Now()
	for time.Since(start) < maxNonMemberProbeTime || slices.Contains(*c.router.ring.Load(), n) {
		if c.probe(n, ReadStale, staleTimeout) {
			n.health.Store(uint32(staleOnly))
			if c.probe(n, ReadLinearizable, linearizableTimeout) {
				return
			}
		} else {
			n.health.Store(uint32(suspected))
		}

		// Calls with short deadlines give up before they can find out that the target has failed.
		c.router.failOver(n)
		select {
		case <-c.ctx.Done():
			return
		case <-time.After(probeInterval):
		}
	}
}

// raceForTarget probes all nodes in the background, and moves the target from the node that has
// rejected a read to the first one that serves a read. The next node in the ring would be a poor
// guess: it may be the lost leader, where a call would hang for much longer than the election takes.
func (c *Client) raceForTarget(from *node) {
	ring := *c.router.ring.Load()
	if len(ring) == 1 && ring[0] == from {
		return // calls have nowhere else to go
	}
	var first sync.Once
	for _, n := range ring {
		if n.isRacing.Swap(true) {
			continue
		}
		c.spawn(func() {
			defer n.isRacing.Store(false)
			if c.probe(n, ReadLinearizable, max(c.cfg.AttemptTimeout, probeTimeout)) {
				first.Do(func() { c.router.target.CompareAndSwap(from, n) })
			}
		})
	}
}

// probe reports whether n is available for reads in the given mode. A linearizable read also stands
// in for a write, because both need a leader with a quorum. A node that rejects the read because it
// is overloaded is available.
func (c *Client) probe(n *node, mode ReadMode, timeout time.Duration) bool {
	req := &kvv1.GetRequest{Key: []byte(probeKey), Consistency: mode.Consistency()}
	e := c.attempt(c.ctx, methodProbe, n, timeout, req, &kvv1.GetResponse{})
	return e == nil || !e.isUnavailable()
}
