package replica

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

// proposalState holds the writes between Enqueue and their answer: first in queue, then in pending.
// A node that doesn't lead refuses its queue. A former leader keeps pending until tick failPendingTick, because
// entries of the next leader may still tell the outcome.
type proposalState struct {
	queue            []Write         // not yet proposed
	queueBytes       int             // of the commands in queue
	wakeAt           time.Time       // see WakeAt
	pending          []*pendingEntry // oldest first
	failPendingTick  uint64          // tick
	deposedTick      uint64          // tick at which this node last stopped leading
	lastProposalTick uint64          // tick of the last proposal, or of the election
	scratch          []byte          // buffer for encoding; raft copies proposals (pitfall 5)
	maxEntrySize     uint64          // largest encoded entry that all peers accept
}

// pendingEntry is a proposed entry with the waiters of its writes.
type pendingEntry struct {
	index, term uint64
	refs        []waiterRef
	arrivals    []arrival     // of refs, in the same order
	bytes       int           // of the commands, as admitted
	proposedAt  time.Duration // relative to Core.began
}

// arrival counts writes that arrived together.
type arrival struct {
	at     time.Duration // relative to Core.began
	writes uint64
}

type waiterRef struct {
	waiter Waiter
	tag    int
}

var pendingEntryPool = sync.Pool{New: func() any { return new(pendingEntry) }}

func (p *pendingEntry) add(w *Write) {
	p.refs = append(p.refs, waiterRef{w.Waiter, w.Tag})
	p.bytes += w.size
	if last := len(p.arrivals) - 1; last >= 0 && p.arrivals[last].at == w.arrivedAt {
		p.arrivals[last].writes++
	} else {
		p.arrivals = append(p.arrivals, arrival{w.arrivedAt, 1})
	}
}

func (p *pendingEntry) free() {
	clear(p.refs)
	*p = pendingEntry{refs: p.refs[:0], arrivals: p.arrivals[:0]}
	pendingEntryPool.Put(p)
}

// Enqueue queues submitted writes, which arrived at since or later.
func (c *core) Enqueue(writes []Write, since time.Time) {
	arrived := since.Sub(c.startTime)
	for i := range writes {
		writes[i].arrivedAt = arrived
		c.queueBytes += writes[i].size
	}
	c.queue = append(c.queue, writes...)
	c.counters.Commands += uint64(len(writes))
}

// proposeQueued passes queued writes to raft, in proposals of the size that Batching chooses. Admission
// limits them from their arrival to their answer, so raft needs no limit on uncommitted
// bytes. It limits the messages in flight to each peer, and keeps further entries in the
// log unsent.
func (c *core) proposeQueued(eff *effects) {
	c.wakeAt = time.Time{}
	switch {
	case len(c.queue) == 0:
		return
	case c.role != raft.StateLeader:
		c.rejectQueued(ErrNotLeader, eff)
		return
	case c.onDrained != nil:
		c.rejectQueued(ErrStopped, eff)
		return
	case c.transfer != nil: // raft would take none
		return
	case c.hasLostVote() || c.change != nil && c.change.losesVote:
		return // without a vote, this node would not learn the outcome
	}
	taken := 0
	for taken < len(c.queue) {
		rest := c.queue[taken:]
		take, wait := c.cfg.Batching.next(rest, c.queueBytes, c.now.Sub(c.startTime)-rest[0].arrivedAt)
		if wait > 0 {
			c.wakeAt = c.now.Add(wait)
		}
		if take == 0 || !c.propose(rest[:take]) {
			break
		}
		taken += take
	}
	c.queue = slices.Delete(c.queue, 0, taken)
}

// WakeAt returns the latest time for the next Advance, because a proposal ends its wait
// then. It returns the zero time if only events matter. It is valid after Advance has
// returned false.
func (c *core) WakeAt() time.Time { return c.wakeAt }

// rejectQueued fails all writes that have not reached the log.
func (c *core) rejectQueued(err error, eff *effects) {
	for _, w := range c.queue {
		eff.failedWrites = append(eff.failedWrites, failedWrites{refs: []waiterRef{{w.Waiter, w.Tag}}, bytes: w.size, err: err})
	}
	clear(c.queue)
	c.queue, c.queueBytes = c.queue[:0], 0
}

// maxScratchSize is the largest scratch buffer to reuse, in bytes.
const maxScratchSize = 8 << 20

// propose packs writes into entries and passes them to raft in one message. It
// returns false if raft takes none now, because it is handing over leadership.
func (c *core) propose(writes []Write) bool {
	size := 0
	for i := range writes {
		size += kv.HeaderSize + writes[i].size
	}
	buf := slices.Grow(c.scratch[:0], size)
	m := &raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(c.cfg.ID)}
	// Ticks stop when the process does. Clients can't renew sessions then.
	elapsed := int64(c.ticks-c.lastProposalTick) * int64(c.cfg.Tick)
	before := len(c.pending)
	for rest := writes; len(rest) > 0; {
		n := c.writesInNextEntry(rest)
		p := pendingEntryPool.Get().(*pendingEntry)
		p.term, p.proposedAt = c.term, c.now.Sub(c.startTime)
		start := len(buf)
		buf = kv.AppendHeader(buf, elapsed)
		elapsed = 0
		for i := range rest[:n] {
			buf = kv.AppendCommand(buf, &rest[i].Command)
			p.add(&rest[i])
		}
		rest = rest[n:]
		m.Entries = append(m.Entries, &raftpb.Entry{Data: buf[start:len(buf):len(buf)]})
		c.pending = append(c.pending, p)
	}
	if c.scratch = buf; cap(buf) > maxScratchSize {
		c.scratch = nil
	}
	proposed := c.pending[before:]
	if err := c.rn.Step(m); errors.Is(err, raft.ErrProposalDropped) {
		for _, p := range proposed {
			p.free()
		}
		c.pending = slices.Delete(c.pending, before, len(c.pending))
		return false
	} else if err != nil {
		panic(fmt.Sprintf("raft refused a proposal: %v", err))
	}
	c.lastProposalTick = c.ticks
	c.counters.Proposals++
	c.counters.Entries += uint64(len(proposed))
	c.histograms.CommandsPerProposal.Record(int64(len(writes)))
	for _, p := range proposed {
		c.queueBytes -= p.bytes
		c.histograms.CommandsPerEntry.Record(int64(len(p.refs)))
		for _, came := range p.arrivals {
			c.histograms.Queue.RecordN(int64(p.proposedAt-came.at), came.writes)
		}
	}
	return true
}

// assignIndexes sets the index of the entries proposed since the last Ready, of which raft now
// appends all. No other entries of a leader have normal data.
func (c *core) assignIndexes(appended []*raftpb.Entry) {
	next := len(c.pending)
	for next > 0 && c.pending[next-1].index == 0 {
		next--
	}
	for _, e := range appended {
		proposed := e.GetType() == raftpb.EntryNormal && len(e.GetData()) > 0
		if proposed && next < len(c.pending) && e.GetTerm() == c.pending[next].term {
			c.pending[next].index = e.GetIndex()
			next++
		}
	}
}

// popPending removes the oldest pending entry and returns it.
func (c *core) popPending() *pendingEntry {
	p := c.pending[0]
	c.pending[0] = nil
	c.pending = c.pending[1:]
	return p
}
