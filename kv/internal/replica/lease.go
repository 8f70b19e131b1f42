package replica

import (
	"bytes"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// lease lets the leader answer reads without a ReadIndex round. For a while after a
// quorum has answered it, no other node can become leader.
//
// Duration. A confirmed ReadIndex round that began at time t proves that a quorum heard
// this leader after t. For the next ElectionTicks ticks, no node of that quorum votes for
// another candidate (promise) or campaigns (raft's election timeout is no shorter). Every
// new leader needs a vote from that quorum. But n ticks may take little more than n-2
// tick intervals: the first may be due at once, and the second may be late because the
// goroutine was busy. So the lease ends at t + (ElectionTicks-2) ticks, less a tenth for
// clock drift. Raft's own lease (ReadOnlyLeaseBased) counts the leader's ticks, which
// stop with the process (pitfall 13).
//
// Early end. MsgTimeoutNow makes a node campaign at once, and promises don't hold back
// votes for it. The message may arrive at any time in the term, so a term has no lease
// after sending it. A membership change also ends the lease. The quorum therefore belongs
// to the current configuration or to the one before, and quorums of successive
// configurations intersect.
//
// Other timeouts. Nodes may have another tick or election-ticks, for example while they
// are restarted with new ones. So each answer to a heartbeat tells how long a lease may
// count on it, and the shortest of all counts.
//
// Restarts. A node that restarts may have made a promise just before, under settings that it
// no longer has. So it records [Config.LeasePromise] on disk before it makes that promise, and
// after a restart neither votes nor campaigns until [Config.PreviousLeasePromise] has passed.
//
// Assumptions. The nodes' clocks never stop, and their rates differ by less than a tenth.
// A stopped process or a long garbage collection does no harm. A suspended virtual machine
// does: its clock stands still while the others elect a leader.
type lease struct {
	localPromise time.Duration            // how long other leaders may count on this node; not positive with few ElectionTicks
	peerPromises map[uint64]time.Duration // the same of other nodes, by their last answers
	duration     time.Duration            // the shortest of the last round
	expiry       time.Time
	term         uint64 // to which until belongs
	transferTerm uint64 // in which this node last sent MsgTimeoutNow
	requested    bool   // a read has asked for the lease since the last round

	// holdUntil is when the election timeout of a restarted node starts to count. It lies after the start only if
	// the promise before the restart was longer than this node's.
	holdUntil time.Time
}

// clockDriftDivisor is the divisor of the lease that is given up for clock drift.
const clockDriftDivisor = 10

// maxLeasePromise bounds the wait after a restart, even if a node once ran with an absurd election timeout.
const maxLeasePromise = 10 * time.Second

// LeasePromise returns how long after a leader's message this node guarantees that it helps elect no other leader.
// Lease reads rely on it. It is 0 if ElectionTicks is too small for leases.
func (c *Config) LeasePromise() time.Duration {
	return min(time.Duration(c.ElectionTicks-2)*c.Tick, maxLeasePromise)
}

func (l *lease) init(cfg Config, now time.Time) {
	l.localPromise = cfg.LeasePromise()
	l.holdUntil = now.Add(cfg.PreviousLeasePromise - l.localPromise)
	l.localPromise -= l.localPromise / clockDriftDivisor
	l.duration, l.peerPromises = l.localPromise, make(map[uint64]time.Duration)
}

// attachPromise adds this node's time to its answer to a heartbeat, in a field that raft doesn't use there.
func (l *lease) attachPromise(m *raftpb.Message) {
	m.RejectHint = new(uint64(max(0, l.localPromise.Microseconds())))
}

// recordPromise reads the time of another node from its answer.
func (l *lease) recordPromise(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgHeartbeatResp {
		l.peerPromises[m.GetFrom()] = time.Duration(min(m.GetRejectHint(), uint64(max(0, l.localPromise.Microseconds())))) * time.Microsecond
	}
}

// renew extends the lease after a confirmed round.
func (l *lease) renew(began time.Time, term uint64) {
	l.duration = l.localPromise
	for _, promised := range l.peerPromises {
		l.duration = min(l.duration, promised)
	}
	if until := began.Add(l.duration); l.duration > 0 && (l.term != term || until.After(l.expiry)) {
		l.expiry, l.term = until, term
	}
}

// leaseExpiry returns the end of the lease, or the zero time if there is none.
func (c *core) leaseExpiry() time.Time {
	l := &c.lease
	if c.role != raft.StateLeader || l.term != c.term || l.transferTerm == c.term {
		return time.Time{}
	}
	return l.expiry
}

// shouldRenewLease reports whether a new round should renew the lease. It is due at half time, so
// that a lost round can be repeated.
func (c *core) shouldRenewLease() bool {
	l := &c.lease
	return l.requested && l.duration > 0 && c.role == raft.StateLeader &&
		l.transferTerm != c.term && !c.leaseExpiry().After(c.now.Add(l.duration/2))
}

// ReadUnderLease queues a linearizable read for the leader. With a lease, the leader
// answers it from its store, and otherwise as Read does. Other nodes refuse it.
func (c *core) ReadUnderLease(w ReadWaiter) { c.leaseReads = append(c.leaseReads, w) }

// serveLeaseReads handles the queued lease reads. They wait until every committed entry is
// applied, not just every acknowledged one. A follower may have applied more than the
// leader, and shown it to a client, but never more than the leader has committed.
func (c *core) serveLeaseReads(eff *effects) {
	if len(c.leaseReads) == 0 {
		return
	}
	n := uint64(len(c.leaseReads))
	c.lease.requested = true
	switch {
	case c.role != raft.StateLeader:
		eff.completedReads = append(eff.completedReads, completedReads{waiters: slices.Clone(c.leaseReads), err: ErrNotLeader})
	case c.leaseExpiry().After(c.now):
		c.counters.LeaseReads += n
		reads := make([]pendingRead, n)
		for i, w := range c.leaseReads {
			reads[i] = pendingRead{w, c.reads.ticks}
		}
		c.reads.waitForIndex(c.committed, reads)
	default:
		c.counters.LeaseFallbacks += n
		for _, w := range c.leaseReads {
			c.reads.add(w)
		}
	}
	clear(c.leaseReads)
	c.leaseReads = c.leaseReads[:0]
}

// campaignTransfer marks votes after MsgTimeoutNow. Raft does not export it.
var campaignTransfer = []byte("CampaignTransfer")

// renewPromise makes this node refuse its vote for one election timeout after a leader's
// message. Raft's CheckQuorum does so only while the node remembers its leader. A restart
// or any message of a higher term makes it forget.
func (c *core) renewPromise(m *raftpb.Message) {
	switch m.GetType() { //nolint:exhaustive // only a leader sends these
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
		if m.GetTerm() >= c.term {
			c.noVoteBefore = c.ticks + uint64(c.cfg.ElectionTicks)
		}
	}
}

// honorPreviousPromise renews the promise not to vote while a longer one from before the restart may still count. It
// reports whether it did, in which case this node must not campaign either.
func (c *core) honorPreviousPromise() bool {
	if c.role != raft.StateFollower || !c.now.Before(c.lease.holdUntil) {
		return false
	}
	c.noVoteBefore = c.ticks + uint64(c.cfg.ElectionTicks)
	return true
}

// shouldRejectVote reports whether the promise forbids the vote that a message asks for. Raft
// itself refuses requests of earlier terms, and answers with the current term.
func (c *core) shouldRejectVote(m *raftpb.Message) bool {
	vote := m.GetType() == raftpb.MsgVote || m.GetType() == raftpb.MsgPreVote
	return vote && m.GetTerm() > c.term && c.ticks < c.noVoteBefore && !bytes.Equal(m.GetContext(), campaignTransfer)
}
