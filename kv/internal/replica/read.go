package replica

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
)

// readContextSize is the size of a ReadIndex context: the round's ID followed by the node's
// incarnation, both as little-endian uint64.
const readContextSize = 16

// minRoundInterval returns the minimum time between the starts of two rounds that overlap: a quarter
// of the round trip, within bounds. Reads that follow each other more closely gain more from sharing
// a round than from starting it early.
func minRoundInterval(roundTrip time.Duration) time.Duration {
	return min(max(roundTrip/4, 250*time.Microsecond), time.Millisecond)
}

// walStallMemory is how long after a stall of its WAL a follower expects another.
const walStallMemory = time.Minute

// readIndexQueue batches linearizable reads into ReadIndex rounds (Ongaro's Raft thesis, section
// 6.4). A read can only be confirmed by a round that started after it arrived, so it waits for the
// next one, which it shares with the other reads that arrive in the meantime.
//
// Up to Config.InflightReadRounds rounds are pipelined, spread evenly over a round trip. With n of
// them, a read waits for 1/n of a round trip at most, and then for its own round.
//
// A round without a timely response is overdue. It may be lost, so it no longer counts as in flight,
// and a retry with a new context takes its place (pitfall "ReadIndex requests can be dropped or
// answered late"). But it may also be merely slow, like every retry, so its response remains valid
// until all reads that it could confirm have timed out.
//
// A read moves from waiting to rounds to confirmedBatches, and completes when the store has
// applied its read index.
type readIndexQueue struct {
	incarnation     uint64
	maxRounds       int
	retryAfterTicks int   // age at which a round is overdue; adapts to the round-trip time
	minRetryTicks   int   // lower bound of retryAfterTicks
	maxRetryTicks   int   // upper bound of retryAfterTicks
	timeoutTicks    int   // how long a read waits for confirmation, and then for its index
	errUnconfirmed  error // of a read that has timed out before its confirmation

	sequence  uint64        // ID of the last round started
	waiting   []pendingRead // reads for the next round
	roundTrip time.Duration // duration of the last confirmed round
	wakeAt    time.Time     // when the next round is due, if only its start time holds it back
	lastStart time.Time     // of the last round
	isHeld    bool          // the next round has had to wait for those in flight

	// rounds holds the unconfirmed rounds, oldest first: the overdue ones, and then those in flight.
	//
	// Invariant: all are of one term, and the reads of each arrived before it started. A response
	// therefore confirms the reads of its own round and of the earlier ones, and no others.
	//
	// At most maxRounds become overdue in minRetryTicks, and none is kept for more than timeoutTicks.
	rounds  []readRound
	overdue int // the number of overdue rounds

	confirmedBatches []confirmedBatch // sorted by index
	ticks            int
	lastExpiryTick   int       // tick at which the reads were last checked for timeouts
	lastWALStall     time.Time // the last tick at which the WAL was stalled
}

// readRound is a ReadIndex round that has not been confirmed.
type readRound struct {
	id        uint64
	term      uint64
	start     time.Time
	startTick int
	reads     []pendingRead

	renewsLease bool
	// lastHeartbeat is the readRoundOf the last heartbeat that this node sent before the round
	// started. Raft's numbers are not the IDs, because they also count the rounds of followers.
	lastHeartbeat uint64
}

func (r readRound) hasReads() bool { return len(r.reads) > 0 }

// pendingRead is a read that has not completed.
type pendingRead struct {
	waiter    ReadWaiter
	arrivedAt time.Duration // relative to core.startTime
	since     int           // tick at which the read was queued for a round
}

// confirmedBatch is a group of reads that wait for the store to apply their read index.
type confirmedBatch struct {
	index       uint64
	since       int           // tick at which the index was confirmed
	confirmedAt time.Duration // relative to core.startTime
	reads       []pendingRead
}

func (q *readIndexQueue) init(cfg Config) {
	q.incarnation = cfg.Incarnation
	q.maxRounds = cfg.InflightReadRounds
	// A lost round should not delay a read by much more than a heartbeat interval.
	q.minRetryTicks = max(2, cfg.ElectionTicks/4)
	q.maxRetryTicks = max(q.minRetryTicks, cfg.ElectionTicks)
	q.retryAfterTicks = q.minRetryTicks
	q.timeoutTicks = 3 * cfg.ElectionTicks
	q.errUnconfirmed = fmt.Errorf("%w confirmed the read within three election timeouts (%v): "+
		"see raftkv cluster status, and raise election-ticks if the nodes are this slow to respond",
		ErrNoLeader, time.Duration(q.timeoutTicks)*cfg.Tick)
}

// add queues a read for the next round.
func (q *readIndexQueue) add(read pendingRead) {
	read.since = q.ticks
	q.waiting = append(q.waiting, read)
}

// inFlight returns the unconfirmed rounds that are not overdue.
func (q *readIndexQueue) inFlight() []readRound { return q.rounds[q.overdue:] }

// tick declares the rounds in flight overdue, with exponential backoff, if they appear to be lost.
func (q *readIndexQueue) tick() {
	q.ticks++
	if rounds := q.inFlight(); len(rounds) > 0 && q.ticks-rounds[0].startTick >= q.retryAfterTicks {
		q.retryAfterTicks = min(2*q.retryAfterTicks, q.maxRetryTicks)
		q.overdue = len(q.rounds)
	}
}

// needsRound reports whether there is a read that no round in flight would confirm.
func (q *readIndexQueue) needsRound() bool {
	return len(q.waiting) > 0 || len(q.inFlight()) == 0 && slices.ContainsFunc(q.rounds, readRound.hasReads)
}

// abandonRounds returns the reads of all rounds to the queue. Responses to those rounds are ignored.
func (q *readIndexQueue) abandonRounds() {
	var reads []pendingRead
	for _, round := range q.rounds {
		reads = append(reads, round.reads...)
	}
	q.waiting = append(reads, q.waiting...)
	q.dropRounds(len(q.rounds))
}

// dropRounds forgets the n oldest rounds.
func (q *readIndexQueue) dropRounds(n int) {
	q.rounds = slices.Delete(q.rounds, 0, n)
	q.overdue = max(0, q.overdue-n)
}

// isReadIndexUnsafe reports whether Raft would confirm a ReadIndex request without justification.
//
// With a single voter, Raft assumes that the leader is that voter and that its commit index is
// current. Both assumptions can be wrong. A leader that lost its vote may not know that the voter
// has taken over, and a restarted leader has a stale commit index until it commits an entry of its
// own term (pitfall "A single voter confirms reads without a check").
func (c *core) isReadIndexUnsafe() bool {
	voters := c.membership.GetVoters()
	if len(voters) != 1 || isJoint(c.membership) {
		return false
	}
	return voters[0] != c.cfg.ID || c.committedTerm != c.term
}

// maybeStartRound starts a round if reads need one or the lease needs to be renewed, and the
// rounds in flight leave room for another.
func (q *readIndexQueue) maybeStartRound(c *core) {
	q.wakeAt = time.Time{}
	if len(q.rounds) > 0 && q.rounds[0].term != c.term {
		q.abandonRounds()
	}
	inFlight := q.inFlight()
	if len(inFlight) >= q.maxRounds || c.leader == raft.None {
		q.isHeld = len(q.waiting) > 0 && c.leader != raft.None
		return
	}
	if c.isWaiting() || !q.needsRound() && !c.shouldRenewLease() {
		return
	}
	if c.role == raft.StateLeader && c.isReadIndexUnsafe() {
		return
	}
	minInterval := minRoundInterval(q.roundTrip)
	if n := len(inFlight); n > 0 {
		interval := max(minInterval, q.roundTrip/time.Duration(q.maxRounds))
		if due := inFlight[n-1].start.Add(interval); c.now.Before(due) {
			q.wakeAt = due
			q.isHeld = interval > minInterval
			return
		}
	}
	// No limit would have let the round start within minInterval.
	if q.isHeld && c.now.Sub(q.lastStart) > minInterval {
		c.counters.InflightReadRoundsReached++
	}
	q.isHeld = false
	q.lastStart = c.now

	q.sequence++
	q.rounds = append(q.rounds, readRound{
		id:            q.sequence,
		term:          c.term,
		start:         c.now,
		startTick:     q.ticks,
		reads:         q.waiting,
		renewsLease:   c.lease.requested,
		lastHeartbeat: c.sent.inTerm(c.term).readRound,
	})
	q.waiting = nil
	c.lease.requested = false

	ctx := make([]byte, readContextSize)
	binary.LittleEndian.PutUint64(ctx, q.sequence)
	binary.LittleEndian.PutUint64(ctx[8:], q.incarnation)
	c.rn.ReadIndex(ctx)
	c.counters.ReadRounds++
}

// findRound returns the position in q.rounds of the round with a ReadIndex context, or -1.
func (q *readIndexQueue) findRound(ctx []byte) int {
	if len(ctx) != readContextSize || binary.LittleEndian.Uint64(ctx[8:]) != q.incarnation {
		return -1
	}
	id := binary.LittleEndian.Uint64(ctx)
	return slices.IndexFunc(q.rounds, func(round readRound) bool { return round.id == id })
}

// isRenewingLease reports whether a round that renews the lease is in flight.
func (q *readIndexQueue) isRenewingLease() bool {
	return slices.ContainsFunc(q.inFlight(), func(round readRound) bool { return round.renewsLease })
}

// handleReadState handles Raft's confirmation of a round, which may be overdue. A round that started
// in an earlier term is retried instead, because leadership may have changed since.
func (q *readIndexQueue) handleReadState(c *core, rs raft.ReadState) {
	i := q.findRound(rs.RequestCtx)
	if i < 0 {
		return
	}
	round := q.rounds[i]
	if round.term != c.term {
		q.abandonRounds()
		return
	}

	if round.renewsLease {
		c.renewLease(round)
	}
	q.roundTrip = c.now.Sub(round.start)
	q.retryAfterTicks = min(max(q.minRetryTicks, 2*(q.ticks-round.startTick+1)), q.maxRetryTicks)

	// The reads of earlier rounds, whose messages are lost or late, also arrived before this one started.
	for _, confirmed := range q.rounds[:i+1] {
		if confirmed.hasReads() {
			q.waitForIndex(rs.Index, confirmed.reads, c.now.Sub(c.startTime))
		}
	}
	q.dropRounds(i + 1)
}

// waitForIndex arranges for reads to complete once index is applied.
func (q *readIndexQueue) waitForIndex(index uint64, reads []pendingRead, confirmedAt time.Duration) {
	i := len(q.confirmedBatches)
	for i > 0 && q.confirmedBatches[i-1].index > index {
		i--
	}
	batch := confirmedBatch{index: index, since: q.ticks, confirmedAt: confirmedAt, reads: reads}
	q.confirmedBatches = slices.Insert(q.confirmedBatches, i, batch)
}

// completeApplied completes the reads whose index the store has applied.
func (q *readIndexQueue) completeApplied(c *core, eff *effects) {
	n := 0
	for n < len(q.confirmedBatches) && q.confirmedBatches[n].index <= c.applied {
		batch := &q.confirmedBatches[n]
		catchup := c.now.Sub(c.startTime) - batch.confirmedAt
		for _, read := range batch.reads {
			c.histograms.recordGets(read.waiter.Gets(), batch.confirmedAt-read.arrivedAt, catchup)
		}
		eff.completeReads(batch.reads, nil)
		n++
	}
	q.confirmedBatches = q.confirmedBatches[n:]
}

// expire fails the reads that have timed out, whether they are waiting for a leader or for their
// index.
func (q *readIndexQueue) expire(c *core, eff *effects) {
	if q.lastExpiryTick == q.ticks {
		return
	}
	q.lastExpiryTick = q.ticks

	obsolete := 0 // rounds that are too old to have any reads left, or to yield a lease
	for i := range q.rounds {
		round := &q.rounds[i]
		round.reads = q.expireUnconfirmed(round.reads, eff)
		if q.ticks-round.startTick >= q.timeoutTicks {
			obsolete++
		}
	}
	q.dropRounds(obsolete)
	q.waiting = q.expireUnconfirmed(q.waiting, eff)

	q.expireConfirmed(c, eff)
	if c.isLeaderless() || c.hasLostQuorum() {
		q.failFast(c, eff)
	}
}

// hasLostQuorum reports whether this node is a leader that has not heard from a quorum for an election
// timeout. Raft's CheckQuorum takes up to twice as long to notice.
func (c *core) hasLostQuorum() bool {
	isResponsive := func(id uint64) bool { return id == c.cfg.ID || c.isResponsivePeer(id) }
	return c.role == raft.StateLeader && !c.hasQuorumOf(isResponsive)
}

// failFast fails the reads that depend on a leader and that their clients can retry at another node.
// This node can't tell an election from a partition, in which the others may well have a leader.
func (q *readIndexQueue) failFast(c *core, eff *effects) {
	var failed []pendingRead
	fail := func(read pendingRead) bool {
		if !read.waiter.FailsFast() {
			return false
		}
		failed = append(failed, read)
		return true
	}
	q.waiting = slices.DeleteFunc(q.waiting, fail)
	for i := range q.rounds {
		q.rounds[i].reads = slices.DeleteFunc(q.rounds[i].reads, fail)
	}
	for i := range q.confirmedBatches {
		if batch := &q.confirmedBatches[i]; batch.index > c.committed {
			batch.reads = slices.DeleteFunc(batch.reads, fail)
		}
	}
	if len(failed) > 0 {
		eff.completeReads(failed, ErrNoLeader)
	}
}

// expireUnconfirmed fails those of reads that have waited too long for a leader, and returns the
// others. reads must be sorted oldest first.
func (q *readIndexQueue) expireUnconfirmed(reads []pendingRead, eff *effects) []pendingRead {
	expired := 0
	for expired < len(reads) && q.ticks-reads[expired].since >= q.timeoutTicks {
		expired++
	}
	if expired > 0 {
		eff.completeReads(reads[:expired], q.errUnconfirmed)
	}
	return reads[expired:]
}

// expireConfirmed fails the confirmed reads that have waited too long for their index. A node that
// was removed from the cluster would never apply it.
//
// A follower with a stalled WAL fails them early, because other nodes can serve them. Clients return
// as soon as a stall is over, so after the first one it takes only a tick to assume another.
func (q *readIndexQueue) expireConfirmed(c *core, eff *effects) {
	if c.isWALStalled() {
		q.lastWALStall = c.now
	}
	stalls := c.now.Sub(q.lastWALStall) < walStallMemory && c.appendMonitor.age(c.now) >= c.cfg.Tick
	failsEarly := stalls && c.role != raft.StateLeader

	q.confirmedBatches = slices.DeleteFunc(q.confirmedBatches, func(batch confirmedBatch) bool {
		expired := batch.index > c.applied && (failsEarly || q.ticks-batch.since >= q.timeoutTicks)
		if expired {
			eff.completeReads(batch.reads, ErrBehind)
		}
		return expired
	})
}

// hasPending reports whether any read has not completed yet.
func (q *readIndexQueue) hasPending() bool {
	return len(q.waiting)+len(q.confirmedBatches) > 0 || slices.ContainsFunc(q.rounds, readRound.hasReads)
}

// failAll fails all pending reads.
func (q *readIndexQueue) failAll(err error, eff *effects) {
	q.abandonRounds()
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
