package replica

import (
	"encoding/binary"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
)

// readContextSize is the size of a ReadIndex context: the round's ID followed by the node's
// incarnation, both as little-endian uint64.
const readContextSize = 16

// readIndexQueue batches linearizable reads into ReadIndex rounds (Ongaro's Raft thesis, section
// 6.4). Each round costs an exchange of heartbeats, so only one is in flight at a time, and the
// reads that arrive in the meantime share the next one.
//
// A read moves from waiting to inFlight to confirmedBatches, and completes when the store has
// applied its read index.
type readIndexQueue struct {
	incarnation     uint64
	retryAfterTicks int // age at which a round is presumed lost; adapts to the round-trip time
	minRetryTicks   int // lower bound of retryAfterTicks
	maxRetryTicks   int // upper bound of retryAfterTicks
	timeoutTicks    int // how long a read waits for confirmation, and then for its index

	sequence   uint64        // ID of the last round started
	waiting    []pendingRead // reads for the next round
	inFlight   []pendingRead // reads of the round in flight
	roundID    uint64        // ID of the round in flight, or 0 if there is none
	roundTerm  uint64        // term in which that round started
	roundStart time.Time
	roundTicks int // age of that round

	confirmedBatches []confirmedBatch // sorted by index
	ticks            int
	lastExpiryTick   int // tick at which confirmedBatches was last checked for timeouts
}

// pendingRead is a read that has not completed.
type pendingRead struct {
	waiter ReadWaiter
	since  int // tick at which the read arrived
}

// confirmedBatch is a group of reads that wait for the store to apply their read index.
type confirmedBatch struct {
	index uint64
	since int // tick at which the index was confirmed
	reads []pendingRead
}

func (q *readIndexQueue) init(cfg Config) {
	q.incarnation = cfg.Incarnation
	// A lost round should not delay a read by much more than a heartbeat interval.
	q.minRetryTicks = max(2, cfg.ElectionTicks/4)
	q.maxRetryTicks = max(q.minRetryTicks, cfg.ElectionTicks)
	q.retryAfterTicks = q.minRetryTicks
	q.timeoutTicks = 3 * cfg.ElectionTicks
}

// add queues a read for the next round.
func (q *readIndexQueue) add(w ReadWaiter) {
	q.waiting = append(q.waiting, pendingRead{waiter: w, since: q.ticks})
}

// tick retries the round in flight, with exponential backoff, if it appears to be lost.
func (q *readIndexQueue) tick() {
	q.ticks++
	if q.roundID == 0 {
		return
	}
	q.roundTicks++
	if q.roundTicks >= q.retryAfterTicks {
		q.retryAfterTicks = min(2*q.retryAfterTicks, q.maxRetryTicks)
		q.retry()
	}
}

// retry abandons the round in flight and returns its reads to the queue. The next round gets a new
// context, because a response to the old one may still arrive (pitfall 12).
func (q *readIndexQueue) retry() {
	q.waiting = append(q.inFlight, q.waiting...)
	q.inFlight = nil
	q.roundID = 0
}

// isReadIndexUnsafe reports whether Raft would confirm a ReadIndex request without justification.
//
// With a single voter, Raft assumes that the leader is that voter and that its commit index is
// current. Both assumptions can be wrong. A leader that lost its vote may not know that the voter
// has taken over, and a restarted leader has a stale commit index until it commits an entry of its
// own term (pitfall 21).
func (c *core) isReadIndexUnsafe() bool {
	voters := c.membership.GetVoters()
	if len(voters) != 1 || isJoint(c.membership) {
		return false
	}
	return voters[0] != c.cfg.ID || c.committedTerm != c.term
}

// maybeStartRound starts a round if reads are waiting or the lease needs to be renewed, unless a
// round of the current term is already in flight.
func (q *readIndexQueue) maybeStartRound(c *core) {
	if q.roundID != 0 && q.roundTerm != c.term {
		q.retry()
	}
	if q.roundID != 0 || c.leader == raft.None {
		return
	}
	if len(q.waiting) == 0 && !c.shouldRenewLease() {
		return
	}
	if c.role == raft.StateLeader && c.isReadIndexUnsafe() {
		return
	}

	q.sequence++
	q.roundID = q.sequence
	q.roundTerm = c.term
	q.roundStart = c.now
	q.roundTicks = 0
	q.inFlight = q.waiting
	q.waiting = nil
	c.lease.requested = false

	ctx := make([]byte, readContextSize)
	binary.LittleEndian.PutUint64(ctx, q.roundID)
	binary.LittleEndian.PutUint64(ctx[8:], q.incarnation)
	c.rn.ReadIndex(ctx)
	c.counters.ReadRounds++
}

// isRoundInFlight reports whether a ReadIndex context belongs to the round in flight.
func (q *readIndexQueue) isRoundInFlight(ctx []byte) bool {
	if len(ctx) != readContextSize || q.roundID == 0 {
		return false
	}
	return binary.LittleEndian.Uint64(ctx) == q.roundID && binary.LittleEndian.Uint64(ctx[8:]) == q.incarnation
}

// handleReadState handles Raft's confirmation of a round and renews the lease. A round that started
// in an earlier term is retried instead, because leadership may have changed since.
func (q *readIndexQueue) handleReadState(c *core, rs raft.ReadState) {
	if !q.isRoundInFlight(rs.RequestCtx) {
		return
	}
	if q.roundTerm != c.term {
		q.retry()
		return
	}

	c.lease.renew(q.roundStart, q.roundTerm)
	q.retryAfterTicks = min(max(q.minRetryTicks, 2*(q.roundTicks+1)), q.maxRetryTicks)
	if len(q.inFlight) > 0 {
		q.waitForIndex(rs.Index, q.inFlight)
	}
	q.inFlight = nil
	q.roundID = 0
}

// waitForIndex arranges for reads to complete once index is applied.
func (q *readIndexQueue) waitForIndex(index uint64, reads []pendingRead) {
	i := len(q.confirmedBatches)
	for i > 0 && q.confirmedBatches[i-1].index > index {
		i--
	}
	q.confirmedBatches = slices.Insert(q.confirmedBatches, i, confirmedBatch{index: index, since: q.ticks, reads: reads})
}

// completeApplied completes the reads whose index the store has applied.
func (q *readIndexQueue) completeApplied(c *core, eff *effects) {
	n := 0
	for n < len(q.confirmedBatches) && q.confirmedBatches[n].index <= c.applied {
		eff.completeReads(q.confirmedBatches[n].reads, nil)
		n++
	}
	q.confirmedBatches = q.confirmedBatches[n:]
}

// expire fails the reads that have timed out, whether they are waiting for a leader or for their
// index.
func (q *readIndexQueue) expire(c *core, eff *effects) {
	expired := 0
	for expired < len(q.waiting) && q.ticks-q.waiting[expired].since >= q.timeoutTicks {
		expired++
	}
	if expired > 0 {
		eff.completeReads(q.waiting[:expired], ErrNoLeader)
		q.waiting = q.waiting[expired:]
	}

	if q.lastExpiryTick != q.ticks && len(q.confirmedBatches) > 0 {
		q.lastExpiryTick = q.ticks
		q.expireConfirmed(c, eff)
	}
}

// expireConfirmed fails the confirmed reads that have waited too long for their index. A node that
// was removed from the cluster would never apply it.
func (q *readIndexQueue) expireConfirmed(c *core, eff *effects) {
	q.confirmedBatches = slices.DeleteFunc(q.confirmedBatches, func(batch confirmedBatch) bool {
		expired := batch.index > c.applied && q.ticks-batch.since >= q.timeoutTicks
		if expired {
			eff.completeReads(batch.reads, ErrBehind)
		}
		return expired
	})
}

// hasPending reports whether any read has not completed yet.
func (q *readIndexQueue) hasPending() bool {
	return len(q.waiting)+len(q.inFlight)+len(q.confirmedBatches) > 0
}

// failAll fails all pending reads.
func (q *readIndexQueue) failAll(err error, eff *effects) {
	q.retry()
	for _, batch := range q.confirmedBatches {
		q.waiting = append(q.waiting, batch.reads...)
	}
	eff.completeReads(q.waiting, err)
	q.waiting = nil
	q.confirmedBatches = nil
}

// completeReads adds the effect of completing reads with err, which is nil on success.
func (e *effects) completeReads(reads []pendingRead, err error) {
	waiters := make([]ReadWaiter, len(reads))
	for i := range reads {
		waiters[i] = reads[i].waiter
	}
	e.completedReads = append(e.completedReads, completedReads{waiters: waiters, err: err})
}
