package replica

import (
	"bytes"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// lease lets the leader serve linearizable reads without a ReadIndex round. It relies on the fact
// that no other node can become leader for a while after a quorum has acknowledged this one.
//
// # Duration
//
// A confirmed ReadIndex round that started at time t proves that a quorum heard from this leader
// after t. For the next ElectionTicks ticks, no node in that quorum votes for another candidate
// (see renewPromise) or campaigns itself (Raft's election timeout is at least that long), and any
// new leader needs a vote from that quorum.
//
// However, n ticks can pass in little more than n-2 tick intervals: the first tick may be a late
// one that is delivered immediately because the goroutine was busy, and the second may be due right
// after it. The lease therefore lasts for ElectionTicks-2 intervals from t, minus 10% for clock
// drift. Raft's own lease (ReadOnlyLeaseBased) is not used, because it counts the leader's ticks,
// which stop while the process is suspended (pitfall 13).
//
// # Revocation
//
// MsgTimeoutNow makes a node campaign immediately, and the promise not to vote does not apply to
// that election. The message may be delivered at any later time in the term, so a leader that has
// sent it holds no lease for the rest of the term.
//
// A membership change also revokes the lease. The quorum behind a lease therefore belongs to the
// current configuration or to the previous one, and the quorums of successive configurations
// intersect.
//
// # Different timeouts
//
// Nodes may have different values for tick and election-ticks, for example during a rolling
// restart that changes them. Each heartbeat response therefore states how long a lease may rely on
// its sender, and the leader uses the minimum.
//
// # Restarts
//
// A node may have made a promise just before it restarted, under settings that it no longer has.
// It therefore records [Config.LeasePromise] on disk before making that promise, and after a
// restart it neither votes nor campaigns until [Config.PreviousLeasePromise] has passed.
//
// # Assumptions
//
// The nodes' monotonic clocks never stop, and their rates differ by less than 10%. A suspended
// process or a long GC pause is harmless. A suspended virtual machine is not, because its clock
// stands still while the other nodes elect a new leader.
type lease struct {
	// localPromise is how long a leader may rely on this node, after allowing for clock drift. It
	// is not positive if ElectionTicks is too small for leases.
	localPromise time.Duration
	// peerPromises holds the same for each peer, as stated in its last heartbeat response.
	peerPromises map[uint64]time.Duration

	duration     time.Duration // the minimum of all promises as of the last round
	expiry       time.Time
	term         uint64 // the term to which expiry applies
	transferTerm uint64 // the last term in which this node sent MsgTimeoutNow
	requested    bool   // whether a read has asked for the lease since the last round started

	// holdUntil is when a restarted node's election timeout starts to run. It is only later than
	// the start time if the promise from before the restart was longer than the current one.
	holdUntil time.Time
}

// clockDriftDivisor determines the safety margin for clock drift: a promise is shortened by
// 1/clockDriftDivisor.
const clockDriftDivisor = 10

// maxLeasePromise bounds the wait after a restart, even if the node previously ran with an
// extremely long election timeout.
const maxLeasePromise = 10 * time.Second

// LeasePromise returns how long after hearing from a leader this node guarantees not to help elect
// another one. Lease reads rely on this promise. It is 0 if ElectionTicks is too small for leases.
func (c *Config) LeasePromise() time.Duration {
	return min(time.Duration(c.ElectionTicks-2)*c.Tick, maxLeasePromise)
}

func (l *lease) init(cfg Config, now time.Time) {
	promise := cfg.LeasePromise()
	l.holdUntil = now.Add(cfg.PreviousLeasePromise - promise)
	l.localPromise = promise - promise/clockDriftDivisor
	l.duration = l.localPromise
	l.peerPromises = make(map[uint64]time.Duration)
}

// localPromiseMicros returns localPromise as it is sent to peers.
func (l *lease) localPromiseMicros() uint64 { return uint64(max(0, l.localPromise.Microseconds())) }

// attachPromise adds this node's promise to a heartbeat response. It is carried in RejectHint,
// which Raft does not use in that message type.
func (l *lease) attachPromise(m *raftpb.Message) { m.RejectHint = new(l.localPromiseMicros()) }

// recordPromise records a peer's promise if m is a heartbeat response.
func (l *lease) recordPromise(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgHeartbeatResp {
		micros := min(m.GetRejectHint(), l.localPromiseMicros())
		l.peerPromises[m.GetFrom()] = time.Duration(micros) * time.Microsecond
	}
}

// renew extends the lease after the confirmation of a round that started at roundStart.
func (l *lease) renew(roundStart time.Time, term uint64) {
	l.duration = l.localPromise
	for _, promise := range l.peerPromises {
		l.duration = min(l.duration, promise)
	}
	expiry := roundStart.Add(l.duration)
	if l.duration > 0 && (l.term != term || expiry.After(l.expiry)) {
		l.expiry = expiry
		l.term = term
	}
}

// leaseExpiry returns the time at which the lease expires, or the zero time if there is no lease.
func (c *core) leaseExpiry() time.Time {
	l := &c.lease
	if c.role != raft.StateLeader || l.term != c.term || l.transferTerm == c.term {
		return time.Time{}
	}
	return l.expiry
}

// shouldRenewLease reports whether a round should be started to renew the lease. Renewal starts
// halfway through the lease, which leaves time to retry a lost round.
func (c *core) shouldRenewLease() bool {
	l := &c.lease
	canHoldLease := l.duration > 0 && c.role == raft.StateLeader && l.transferTerm != c.term
	return l.requested && canHoldLease && !c.leaseExpiry().After(c.now.Add(l.duration/2))
}

// ReadUnderLease queues a linearizable read on the leader. A leader that holds the lease serves it
// without a ReadIndex round, and one that does not falls back to Read. Other nodes reject it.
func (c *core) ReadUnderLease(w ReadWaiter) { c.leaseReads = append(c.leaseReads, w) }

// serveLeaseReads handles the queued lease reads.
//
// They wait until every committed entry is applied, not just every acknowledged one. A follower
// may have applied more than the leader and exposed it to a client, but it can never have applied
// more than the leader has committed.
func (c *core) serveLeaseReads(eff *effects) {
	if len(c.leaseReads) == 0 {
		return
	}
	n := uint64(len(c.leaseReads))
	c.lease.requested = true

	switch {
	case c.role != raft.StateLeader:
		rejected := completedReads{waiters: slices.Clone(c.leaseReads), err: ErrNotLeader}
		eff.completedReads = append(eff.completedReads, rejected)
	case c.leaseExpiry().After(c.now):
		c.counters.LeaseReads += n
		reads := make([]pendingRead, n)
		for i, w := range c.leaseReads {
			reads[i] = pendingRead{waiter: w, since: c.reads.ticks}
		}
		c.reads.waitForIndex(c.committed, reads)
	default:
		c.counters.LeaseFallbacks += n
		for _, w := range c.leaseReads {
			c.reads.add(w)
		}
	}
	resetSlice(&c.leaseReads)
}

// campaignTransfer is the context of the vote requests that follow a MsgTimeoutNow. The raft
// package does not export it.
var campaignTransfer = []byte("CampaignTransfer")

// renewPromise makes this node withhold its vote for one election timeout if m is from a leader.
// Raft's CheckQuorum does the same, but only while the node remembers its leader, and a restart or
// any message with a higher term makes it forget.
func (c *core) renewPromise(m *raftpb.Message) {
	switch m.GetType() { //nolint:exhaustive // these are the types that only a leader sends
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
		if m.GetTerm() >= c.term {
			c.noVoteBefore = c.ticks + uint64(c.cfg.ElectionTicks)
		}
	}
}

// honorPreviousPromise keeps withholding this node's vote while a leader may still rely on a longer
// promise from before the restart. If it returns true, the node must not campaign either.
func (c *core) honorPreviousPromise() bool {
	if c.role != raft.StateFollower || !c.now.Before(c.lease.holdUntil) {
		return false
	}
	c.noVoteBefore = c.ticks + uint64(c.cfg.ElectionTicks)
	return true
}

// shouldRejectVote reports whether m requests a vote that would break this node's promise. Requests
// from earlier terms are left to Raft, which rejects them and responds with the current term.
func (c *core) shouldRejectVote(m *raftpb.Message) bool {
	if m.GetType() != raftpb.MsgVote && m.GetType() != raftpb.MsgPreVote {
		return false
	}
	isTransfer := bytes.Equal(m.GetContext(), campaignTransfer)
	return m.GetTerm() > c.term && c.ticks < c.noVoteBefore && !isTransfer
}
