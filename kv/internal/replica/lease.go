package replica

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// lease lets the leader serve linearizable reads without a ReadIndex round. It relies on the fact
// that no other node can become leader for a while after a quorum has acknowledged this one. It is
// guarded by Replica.coreLock, and reads on the fast path use the copy in Replica.leaseExpiry.
//
// # Duration
//
// A confirmed ReadIndex round that started at time t proves that a quorum heard from this leader
// after t. Each node in that quorum promises that, for the next ElectionTicks ticks, it neither
// votes for another candidate (see renewPromise) nor campaigns itself (Raft's election timeout is
// at least that long). Any new leader needs a vote from that quorum. The time of the confirmation
// proves nothing, so a slow round yields a short lease, or none.
//
// However, n ticks can pass in little more than n-2 tick intervals: the first tick may be a late
// one that is delivered immediately because the goroutine was busy, and the second may be due right
// after it. The lease therefore lasts for ElectionTicks-2 intervals from t, minus 10% for clock
// drift. Raft's own lease (ReadOnlyLeaseBased) is not used, because it counts the leader's ticks,
// which stop while the process is suspended (pitfall "The built-in lease counts ticks").
//
// # Revocation
//
// MsgTimeoutNow makes a node campaign immediately, and the promise not to vote does not apply to
// that election. The message may be delivered at any later time in the term, so a leader that has
// sent it holds no lease for the rest of the term.
//
// A membership change also revokes the lease, because the nodes that have promised may not be a
// quorum of the new configuration. Other nodes may switch earlier or later than the leader, but the
// quorums of successive configurations intersect.
//
// # Promises
//
// A promise delays the next election, so the leader waives it in every heartbeat unless a round
// that renews the lease is in flight (pitfall "ForgetLeader is not enough for a fast failover").
// Three rules make that safe:
//
//   - A follower promises unless the heartbeat carries the waiver.
//   - A waiver does not end an earlier promise.
//   - Each heartbeat response states how long its sender remains bound, and the lease rests only on
//     what a quorum has stated in response to the round.
//
// The last rule also lets nodes have different values for tick and election-ticks, as they do
// during a rolling restart that changes them.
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
	// localPromise is how long a leader may rely on a new promise of this node, after allowing for
	// clock drift. It is 0 if ElectionTicks is too small for leases.
	localPromise time.Duration
	// peerPromises holds what each peer stated in its response to the latest heartbeat.
	//
	// Invariant: no duration in it exceeds localPromise, so no peer can make a lease last longer than
	// this node's own settings allow.
	peerPromises map[uint64]statedPromise

	// expiry is when the lease of term ends. Neither a loss of leadership nor MsgTimeoutNow resets it,
	// so reads must go by core.leaseExpiry.
	//
	// Invariant: until core.leaseExpiry, this node and the peers that have not reached their
	// promisedUntil form a quorum of core.membership. Otherwise another leader could commit writes that
	// lease reads would miss. This holds as long as clocks drift no more than allowForDrift assumes.
	//
	// Invariant: until core.leaseExpiry, the entry at core.committed is from the current term, because no
	// round is confirmed earlier. Otherwise lease reads could miss the last writes of the previous leader.
	expiry time.Time
	term   uint64

	duration     time.Duration // what a quorum promised in the last renewal
	transferTerm uint64        // the last term in which this node sent MsgTimeoutNow
	requested    bool          // whether a read has asked for the lease since the last round started

	// holdUntil is when a restarted node's election timeout starts to run. It is only later than
	// the start time if the promise from before the restart was longer than the current one.
	holdUntil time.Time
}

// statedPromise is the promise in a heartbeat response.
type statedPromise struct {
	term      uint64
	heartbeat uint64 // the readRoundOf the response
	duration  time.Duration
}

// promiseWaived in the RejectHint of a heartbeat tells the follower that the leader needs no
// promise. In the response, that field holds the promise in microseconds. Raft uses it in neither
// message.
const promiseWaived = 1

// clockDriftDivisor determines the safety margin for clock drift: a promise is shortened by
// 1/clockDriftDivisor.
const clockDriftDivisor = 10

// maxLeasePromise bounds the wait after a restart, even if the node previously ran with an
// extremely long election timeout.
const maxLeasePromise = 10 * time.Second

// LeasePromise returns how long after hearing from a leader this node guarantees not to help elect
// another one. Lease reads rely on this promise. It is 0 if ElectionTicks is too small for leases.
func (c *Config) LeasePromise() time.Duration { return c.minDuration(c.ElectionTicks) }

// minDuration returns the shortest time in which a number of ticks can pass, up to maxLeasePromise.
func (c *Config) minDuration(ticks int) time.Duration {
	return min(time.Duration(max(0, ticks-2))*c.Tick, maxLeasePromise)
}

// allowForDrift returns the part of a promise on which a node with another clock can rely.
func allowForDrift(promise time.Duration) time.Duration { return promise - promise/clockDriftDivisor }

func (l *lease) init(cfg Config, now time.Time) {
	promise := cfg.LeasePromise()
	l.holdUntil = now.Add(cfg.PreviousLeasePromise - promise)
	l.localPromise = allowForDrift(promise)
	l.duration = l.localPromise
	l.peerPromises = make(map[uint64]statedPromise)
}

// attachWaiver adds the waiver to a heartbeat, unless the lease needs the promises that it asks
// for.
func (c *core) attachWaiver(m *raftpb.Message) {
	if !c.reads.isRenewingLease() {
		m.RejectHint = new(uint64(promiseWaived))
	}
}

// attachPromise adds what is left of this node's promise to a heartbeat response.
func (c *core) attachPromise(m *raftpb.Message) {
	if c.ticks < c.promisedUntil {
		left := allowForDrift(c.cfg.minDuration(int(c.promisedUntil - c.ticks)))
		m.RejectHint = new(uint64(left.Microseconds()))
	}
}

// recordPromise records a peer's promise if m is a heartbeat response that states one.
func (l *lease) recordPromise(m *raftpb.Message) {
	if m.GetType() != raftpb.MsgHeartbeatResp || m.GetRejectHint() == 0 {
		return
	}
	micros := min(m.GetRejectHint(), uint64(l.localPromise.Microseconds()))
	duration := time.Duration(micros) * time.Microsecond
	stated := statedPromise{term: m.GetTerm(), heartbeat: readRoundOf(m), duration: duration}
	last := l.peerPromises[m.GetFrom()]
	if cmp.Or(cmp.Compare(stated.term, last.term), cmp.Compare(stated.heartbeat, last.heartbeat)) >= 0 {
		l.peerPromises[m.GetFrom()] = stated
	}
}

// renewLease extends the lease after the confirmation of a round, by as much as a quorum has
// promised since that round started.
func (c *core) renewLease(round readRound) {
	l := &c.lease
	promiseOf := func(id uint64) time.Duration {
		if id == c.cfg.ID {
			return l.localPromise
		}
		if p := l.peerPromises[id]; p.term == round.term && p.heartbeat > round.lastHeartbeat {
			return p.duration
		}
		return 0
	}
	l.duration = quorumValue(c.membership, promiseOf)

	expiry := round.start.Add(l.duration)
	if l.duration > 0 && (l.term != round.term || expiry.After(l.expiry)) {
		l.expiry = expiry
		l.term = round.term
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
	isDue := l.requested && canHoldLease && !c.leaseExpiry().After(c.now.Add(l.duration/2))
	return isDue && !c.reads.isRenewingLease()
}

// ReadUnderLease queues a linearizable read on the leader. A leader that holds the lease serves it
// without a ReadIndex round, and one that does not falls back to Read. Other nodes reject it.
func (c *core) ReadUnderLease(w ReadWaiter, arrivedAt time.Duration) {
	c.leaseReads = append(c.leaseReads, pendingRead{waiter: w, arrivedAt: arrivedAt})
}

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
		eff.completeReads(c.leaseReads, ErrNotLeader)
	case c.leaseExpiry().After(c.now):
		c.counters.LeaseReads += n
		c.reads.waitForIndex(c.committed, slices.Clone(c.leaseReads), c.now.Sub(c.startTime))
	default:
		c.counters.LeaseFallbacks += n
		for _, read := range c.leaseReads {
			c.reads.add(read)
		}
	}
	resetSlice(&c.leaseReads)
}

// campaignTransfer is the context of the vote requests that follow a MsgTimeoutNow. The raft
// package does not export it.
var campaignTransfer = []byte("CampaignTransfer")

// renewPromise makes this node withhold its vote for one election timeout after a leader's message.
// Raft's CheckQuorum does the same, but only while the node remembers its leader, and a restart or
// any message with a higher term makes it forget. If m asks for a promise, the node is bound for
// that time even if the leader appears to have crashed.
func (c *core) renewPromise(m *raftpb.Message) {
	c.noVoteBefore = c.ticks + uint64(c.cfg.ElectionTicks)
	if m.GetType() == raftpb.MsgHeartbeat && m.GetRejectHint() != promiseWaived {
		c.promisedUntil = c.noVoteBefore
	}
}

// isFromLeader reports whether m shows that its sender leads in this node's term or a later one.
func (c *core) isFromLeader(m *raftpb.Message) bool {
	t := m.GetType()
	return (t == raftpb.MsgApp || t == raftpb.MsgHeartbeat || t == raftpb.MsgSnap) && m.GetTerm() >= c.term
}

// honorPreviousPromise keeps withholding this node's vote while a leader may still rely on a longer
// promise from before the restart. If it returns true, the node must not campaign either.
func (c *core) honorPreviousPromise() bool {
	if c.role != raft.StateFollower || !c.now.Before(c.lease.holdUntil) {
		return false
	}
	c.noVoteBefore = c.ticks + uint64(c.cfg.ElectionTicks)
	c.promisedUntil = c.noVoteBefore
	return true
}

// shouldRejectVote reports whether m requests a vote that would break this node's promise. Requests
// from earlier terms are left to Raft, which rejects them and responds with the current term.
func (c *core) shouldRejectVote(m *raftpb.Message) bool {
	if m.GetType() != raftpb.MsgVote && m.GetType() != raftpb.MsgPreVote {
		return false
	}
	isTransfer := bytes.Equal(m.GetContext(), campaignTransfer)
	return m.GetTerm() > c.term && c.ticks < c.noVoteBefore && !isTransfer && !c.failover.started
}
