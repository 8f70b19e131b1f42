package replica

import (
	"encoding/binary"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
)

// readIndexQueue groups linearizable reads into ReadIndex rounds (Raft thesis, section 6.4). Every
// round broadcasts heartbeats, so only one is in flight at a time. Reads that arrive in
// the meantime share the next one.
type readIndexQueue struct {
	incarnation     uint64
	minRetryTicks   int // minimum of patience
	maxRetryTicks   int
	retryAfterTicks int // ticks after which a lost round is repeated; grows with slow rounds
	timeoutTicks    int // ticks after which an unanswered read fails

	sequence   uint64
	waiting    []pendingRead
	inFlight   []pendingRead
	roundID    uint64 // sequence number of the round in flight; 0 if none
	roundTerm  uint64 // of the round in flight
	roundStart time.Time
	roundTicks int // of the round in flight, in ticks

	confirmedBatches []confirmedBatch // confirmed, but not yet applied; by ascending index
	ticks            int
	lastExpiryTick   int // tick at which ready was last searched for late reads
}

type pendingRead struct {
	waiter ReadWaiter
	since  int // tick
}

type confirmedBatch struct {
	index uint64
	since int // tick
	reads []pendingRead
}

func (r *readIndexQueue) init(cfg Config) {
	r.incarnation = cfg.Incarnation
	// A lost round should delay a read little longer than a heartbeat interval.
	r.minRetryTicks = max(2, cfg.ElectionTicks/4)
	r.retryAfterTicks, r.maxRetryTicks = r.minRetryTicks, max(r.minRetryTicks, cfg.ElectionTicks)
	r.timeoutTicks = 3 * cfg.ElectionTicks
}

func (r *readIndexQueue) add(w ReadWaiter) {
	r.waiting = append(r.waiting, pendingRead{w, r.ticks})
}

func (r *readIndexQueue) tick() {
	r.ticks++
	if r.roundID == 0 {
		return
	}
	if r.roundTicks++; r.roundTicks >= r.retryAfterTicks {
		r.retryAfterTicks = min(2*r.retryAfterTicks, r.maxRetryTicks)
		r.retry()
	}
}

// retry returns the reads in flight to the queue. The next round gets a new context,
// because the old one may still be answered (pitfall 12).
func (r *readIndexQueue) retry() {
	r.waiting = append(r.inFlight, r.waiting...)
	r.inFlight = nil
	r.roundID = 0
}

// isReadIndexUnsafe reports whether raft would confirm a ReadIndex request without proof. With
// a single voter, raft assumes that the leader is that voter and that its commit index is
// current. Both may be wrong. A leader that lost its vote may not know that the voter
// leads now. A restarted leader knows an old commit index until it commits an entry of
// its own term.
func (c *core) isReadIndexUnsafe() bool {
	m := c.membership
	return len(m.GetVoters()) == 1 && len(m.GetVotersOutgoing()) == 0 &&
		(m.GetVoters()[0] != c.cfg.ID || c.committedTerm != c.term)
}

// maybeStartRound begins a round if reads or the lease need one and none of this term is in flight.
func (r *readIndexQueue) maybeStartRound(c *core) {
	if r.roundID != 0 && r.roundTerm != c.term {
		r.retry()
	}
	if r.roundID != 0 || c.leader == raft.None || len(r.waiting) == 0 && !c.shouldRenewLease() {
		return
	}
	if c.role == raft.StateLeader && c.isReadIndexUnsafe() {
		return
	}
	r.sequence++
	r.roundID, r.roundTerm, r.roundStart, r.roundTicks = r.sequence, c.term, c.now, 0
	c.lease.requested = false
	r.inFlight, r.waiting = r.waiting, nil
	ctx := make([]byte, 16)
	binary.LittleEndian.PutUint64(ctx, r.roundID)
	binary.LittleEndian.PutUint64(ctx[8:], r.incarnation)
	c.rn.ReadIndex(ctx)
	c.counters.ReadRounds++
}

// handleReadState handles raft's answer to a round and renews the lease. It repeats a round of
// an earlier term, because leadership may have changed since.
func (r *readIndexQueue) handleReadState(c *core, rs raft.ReadState) {
	if len(rs.RequestCtx) != 16 || r.roundID == 0 ||
		binary.LittleEndian.Uint64(rs.RequestCtx) != r.roundID ||
		binary.LittleEndian.Uint64(rs.RequestCtx[8:]) != r.incarnation {
		return
	}
	if r.roundTerm != c.term {
		r.retry()
		return
	}
	c.lease.renew(r.roundStart, r.roundTerm)
	r.retryAfterTicks = min(max(r.minRetryTicks, 2*(r.roundTicks+1)), r.maxRetryTicks)
	if len(r.inFlight) > 0 {
		r.waitForIndex(rs.Index, r.inFlight)
	}
	r.inFlight = nil
	r.roundID = 0
}

// waitForIndex answers reads once index is applied.
func (r *readIndexQueue) waitForIndex(index uint64, reads []pendingRead) {
	at := len(r.confirmedBatches)
	for at > 0 && r.confirmedBatches[at-1].index > index {
		at--
	}
	r.confirmedBatches = slices.Insert(r.confirmedBatches, at, confirmedBatch{index, r.ticks, reads})
}

// completeApplied answers the reads that have waited for an index now applied.
func (r *readIndexQueue) completeApplied(c *core, eff *effects) {
	n := 0
	for n < len(r.confirmedBatches) && r.confirmedBatches[n].index <= c.applied {
		eff.completedReads = append(eff.completedReads, completedReads{waiters: waitersOf(r.confirmedBatches[n].reads)})
		n++
	}
	r.confirmedBatches = r.confirmedBatches[n:]
}

// expire fails reads that found no leader in time.
func (r *readIndexQueue) expire(c *core, eff *effects) {
	late := 0
	for late < len(r.waiting) && r.ticks-r.waiting[late].since >= r.timeoutTicks {
		late++
	}
	if late > 0 {
		eff.completedReads = append(eff.completedReads, completedReads{waiters: waitersOf(r.waiting[:late]), err: ErrNoLeader})
		r.waiting = r.waiting[late:]
	}
	if r.lastExpiryTick != r.ticks && len(r.confirmedBatches) > 0 {
		r.lastExpiryTick = r.ticks
		r.expireConfirmed(c, eff)
	}
}

// expireConfirmed fails confirmed reads that have waited too long for their index. A removed
// node never applies it.
func (r *readIndexQueue) expireConfirmed(c *core, eff *effects) {
	r.confirmedBatches = slices.DeleteFunc(r.confirmedBatches, func(ready confirmedBatch) bool {
		late := ready.index > c.applied && r.ticks-ready.since >= r.timeoutTicks
		if late {
			eff.completedReads = append(eff.completedReads, completedReads{waiters: waitersOf(ready.reads), err: ErrBehind})
		}
		return late
	})
}

// hasPending reports whether any read is unanswered.
func (r *readIndexQueue) hasPending() bool {
	return len(r.waiting)+len(r.inFlight)+len(r.confirmedBatches) > 0
}

// failAll fails all reads.
func (r *readIndexQueue) failAll(err error, eff *effects) {
	r.retry()
	for _, ready := range r.confirmedBatches {
		r.waiting = append(r.waiting, ready.reads...)
	}
	eff.completedReads = append(eff.completedReads, completedReads{waiters: waitersOf(r.waiting), err: err})
	r.waiting, r.confirmedBatches = nil, nil
}

func waitersOf(reads []pendingRead) []ReadWaiter {
	ws := make([]ReadWaiter, len(reads))
	for i := range reads {
		ws[i] = reads[i].waiter
	}
	return ws
}
