package replica

import (
	"encoding/binary"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
)

// reads groups linearizable reads into ReadIndex rounds (Raft thesis, section 6.4). Every
// round broadcasts heartbeats, so only one is in flight at a time. Reads that arrive in
// the meantime share the next one.
type reads struct {
	incarnation uint64
	retryTicks  int // minimum of patience
	maxPatience int
	patience    int // ticks after which a lost round is repeated; grows with slow rounds
	giveUpTicks int // ticks after which an unanswered read fails

	sequence uint64
	waiting  []waitingRead
	inFlight []waitingRead
	context  uint64 // sequence number of the round in flight; 0 if none
	term     uint64 // of the round in flight
	began    time.Time
	age      int // of the round in flight, in ticks

	ready  []readyReads // confirmed, but not yet applied; by ascending index
	ticks  int
	looked int // tick at which ready was last searched for late reads
}

type waitingRead struct {
	waiter ReadWaiter
	since  int // tick
}

type readyReads struct {
	index uint64
	since int // tick
	reads []waitingRead
}

func (r *reads) init(cfg Config) {
	r.incarnation = cfg.Incarnation
	// A lost round should delay a read little longer than a heartbeat interval.
	r.retryTicks = max(2, cfg.ElectionTicks/4)
	r.patience, r.maxPatience = r.retryTicks, max(r.retryTicks, cfg.ElectionTicks)
	r.giveUpTicks = 3 * cfg.ElectionTicks
}

func (r *reads) add(w ReadWaiter) {
	r.waiting = append(r.waiting, waitingRead{w, r.ticks})
}

func (r *reads) tick() {
	r.ticks++
	if r.context == 0 {
		return
	}
	if r.age++; r.age >= r.patience {
		r.patience = min(2*r.patience, r.maxPatience)
		r.retry()
	}
}

// retry returns the reads in flight to the queue. The next round gets a new context,
// because the old one may still be answered (pitfall 12).
func (r *reads) retry() {
	r.waiting = append(r.inFlight, r.waiting...)
	r.inFlight = nil
	r.context = 0
}

// guessesReads reports whether raft would confirm a ReadIndex request without proof. With
// a single voter, raft assumes that the leader is that voter and that its commit index is
// current. Both may be wrong. A leader that lost its vote may not know that the voter
// leads now. A restarted leader knows an old commit index until it commits an entry of
// its own term.
func (c *Core) guessesReads() bool {
	m := c.membership
	return len(m.GetVoters()) == 1 && len(m.GetVotersOutgoing()) == 0 &&
		(m.GetVoters()[0] != c.cfg.ID || c.entryTerm != c.term)
}

// start begins a round if reads or the lease need one and none of this term is in flight.
func (r *reads) start(c *Core) {
	if r.context != 0 && r.term != c.term {
		r.retry()
	}
	if r.context != 0 || c.leader == raft.None || len(r.waiting) == 0 && !c.leaseDue() {
		return
	}
	if c.role == raft.StateLeader && c.guessesReads() {
		return
	}
	r.sequence++
	r.context, r.term, r.began, r.age = r.sequence, c.term, c.now, 0
	c.lease.wanted = false
	r.inFlight, r.waiting = r.waiting, nil
	ctx := make([]byte, 16)
	binary.LittleEndian.PutUint64(ctx, r.context)
	binary.LittleEndian.PutUint64(ctx[8:], r.incarnation)
	c.rn.ReadIndex(ctx)
	c.count.ReadRounds++
}

// confirmed handles raft's answer to a round and renews the lease. It repeats a round of
// an earlier term, because leadership may have changed since.
func (r *reads) confirmed(c *Core, rs raft.ReadState) {
	if len(rs.RequestCtx) != 16 || r.context == 0 ||
		binary.LittleEndian.Uint64(rs.RequestCtx) != r.context ||
		binary.LittleEndian.Uint64(rs.RequestCtx[8:]) != r.incarnation {
		return
	}
	if r.term != c.term {
		r.retry()
		return
	}
	c.lease.renew(r.began, r.term)
	r.patience = min(max(r.retryTicks, 2*(r.age+1)), r.maxPatience)
	if len(r.inFlight) > 0 {
		r.await(rs.Index, r.inFlight)
	}
	r.inFlight = nil
	r.context = 0
}

// await answers reads once index is applied.
func (r *reads) await(index uint64, reads []waitingRead) {
	at := len(r.ready)
	for at > 0 && r.ready[at-1].index > index {
		at--
	}
	r.ready = slices.Insert(r.ready, at, readyReads{index, r.ticks, reads})
}

// release answers the reads that have waited for an index now applied.
func (r *reads) release(c *Core, eff *Effects) {
	n := 0
	for n < len(r.ready) && r.ready[n].index <= c.applied {
		eff.Reads = append(eff.Reads, CompletedReads{Waiters: waitersOf(r.ready[n].reads)})
		n++
	}
	r.ready = r.ready[n:]
}

// giveUp fails reads that found no leader in time.
func (r *reads) giveUp(c *Core, eff *Effects) {
	late := 0
	for late < len(r.waiting) && r.ticks-r.waiting[late].since >= r.giveUpTicks {
		late++
	}
	if late > 0 {
		eff.Reads = append(eff.Reads, CompletedReads{Waiters: waitersOf(r.waiting[:late]), Err: ErrNoLeader})
		r.waiting = r.waiting[late:]
	}
	if r.looked != r.ticks && len(r.ready) > 0 {
		r.looked = r.ticks
		r.giveUpReady(c, eff)
	}
}

// giveUpReady fails confirmed reads that have waited too long for their index. A removed
// node never applies it.
func (r *reads) giveUpReady(c *Core, eff *Effects) {
	r.ready = slices.DeleteFunc(r.ready, func(ready readyReads) bool {
		late := ready.index > c.applied && r.ticks-ready.since >= r.giveUpTicks
		if late {
			eff.Reads = append(eff.Reads, CompletedReads{Waiters: waitersOf(ready.reads), Err: ErrBehind})
		}
		return late
	})
}

// underWay reports whether any read is unanswered.
func (r *reads) underWay() bool { return len(r.waiting)+len(r.inFlight)+len(r.ready) > 0 }

// drain fails all reads.
func (r *reads) drain(err error, eff *Effects) {
	r.retry()
	for _, ready := range r.ready {
		r.waiting = append(r.waiting, ready.reads...)
	}
	eff.Reads = append(eff.Reads, CompletedReads{Waiters: waitersOf(r.waiting), Err: err})
	r.waiting, r.ready = nil, nil
}

func waitersOf(reads []waitingRead) []ReadWaiter {
	ws := make([]ReadWaiter, len(reads))
	for i := range reads {
		ws[i] = reads[i].waiter
	}
	return ws
}
