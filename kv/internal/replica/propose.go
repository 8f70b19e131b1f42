package replica

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"

	"raftlab/internal/metric"
	"raftlab/kv"
)

// proposalState tracks writes from Enqueue until they are committed or fail. A write waits in
// queue until it is proposed, and in pending after that.
//
// A node that is not the leader rejects its queue. A former leader keeps its pending entries for a
// while, because the next leader's log may still reveal their outcome; see maybeFailPending.
type proposalState struct {
	queue            []Write
	queueBytes       int             // total size of the commands in queue
	lastArrival      time.Duration   // of a write, relative to core.startTime
	batcher          batcher         // decides when the queue is proposed
	isBatchDelayed   bool            // whether batcher has held the queue back since the last batch
	proposalDueAt    time.Time       // when the delayed batch or the next chunk is due, or zero
	pending          []*pendingEntry // oldest first
	pendingWrites    int             // number of writes in pending
	failPendingTick  uint64          // tick until which a former leader waits to hear from a successor
	deposedTick      uint64          // tick at which this node last lost leadership
	lastProposalTick uint64          // tick of the last proposal, or of winning the election
	scratch          []byte          // reusable encoding buffer; Raft copies proposals
	maxEntrySize     uint64          // largest encoded entry that all peers accept
}

// pendingEntry is a proposed entry together with the waiters of its writes.
type pendingEntry struct {
	commitTiming

	index      uint64 // 0 until assignIndexes has seen the entry
	term       uint64
	refs       []waiterRef   // one for each write, in order
	arrivals   []arrival     // the arrival times of those writes, run-length encoded
	bytes      int           // size of the commands, as counted by admission control
	proposedAt time.Duration // relative to core.startTime
	chunk      sentChunk     // zero unless the entry is a chunk; only a write's last chunk has its waiter
}

// arrival counts consecutive writes that arrived at the same time, and whose values are of a similar size.
type arrival struct {
	at     time.Duration // relative to core.startTime
	size   metric.SizeClass
	writes uint64
}

// waiterRef identifies the receiver of one write's result.
type waiterRef struct {
	waiter Waiter
	tag    int
}

var pendingEntryPool = sync.Pool{New: func() any { return new(pendingEntry) }}

// add adds a write to the entry.
func (p *pendingEntry) add(w *Write) {
	p.refs = append(p.refs, waiterRef{waiter: w.Waiter, tag: w.Tag})
	p.bytes += w.size
	size := metric.SizeClassOf(len(w.Command.Value))
	if last := len(p.arrivals) - 1; last >= 0 && p.arrivals[last].at == w.arrivedAt && p.arrivals[last].size == size {
		p.arrivals[last].writes++
	} else {
		p.arrivals = append(p.arrivals, arrival{at: w.arrivedAt, size: size, writes: 1})
	}
}

// free returns p to the pool. It must not be used afterward.
func (p *pendingEntry) free() {
	clear(p.refs)
	*p = pendingEntry{
		commitTiming: commitTiming{lateReleases: p.lateReleases[:0]},
		refs:         p.refs[:0],
		arrivals:     p.arrivals[:0],
	}
	pendingEntryPool.Put(p)
}

// Enqueue queues admitted writes for proposal. since is when the first of them arrived.
func (c *core) Enqueue(writes []Write, since time.Time) {
	arrivedAt := since.Sub(c.startTime)
	c.lastArrival = max(c.lastArrival, arrivedAt)
	c.batcher.arrived(c.batchState(c.queue), len(writes))
	for i := range writes {
		writes[i].arrivedAt = arrivedAt
		c.route(&writes[i])
	}
	c.counters.Commands += uint64(len(writes))
}

// proposeQueued passes queued writes to Raft, the small ones first.
//
// Admission control bounds the writes from their arrival to their response, so Raft needs no limit
// of its own on uncommitted bytes (pitfall "MaxUncommittedEntriesSize does not bound memory"). Its
// flow control limits the appends in flight to each peer, and further entries wait in the log.
func (c *core) proposeQueued(eff *effects) {
	c.proposalDueAt = time.Time{}
	switch {
	case len(c.queue) == 0 && len(c.pacer.writes) == 0:
		return
	case c.role != raft.StateLeader:
		c.rejectQueued(ErrNotLeader, eff)
		return
	case c.onDrained != nil:
		c.rejectQueued(ErrStopped, eff)
		return
	case c.transfer != nil:
		return // Raft drops proposals during a leadership transfer
	case c.hasLostVote(), c.change != nil && c.change.losesVote:
		return // once it is no longer a voter, this node might not learn the outcome
	}
	if c.prefersChunk() {
		c.proposeChunks(eff)
	}
	c.proposeBatches()
	c.proposeChunks(eff)
}

// proposeBatches proposes the writes in the queue, in batches of the size that the batcher chooses.
func (c *core) proposeBatches() {
	proposed := 0
	for proposed < len(c.queue) && c.mayPropose() {
		s := c.batchState(c.queue[proposed:])
		n, wait := c.batcher.next(s)
		if n == 0 {
			c.isBatchDelayed = true
			c.proposeAfter(wait)
			break
		}
		if !c.propose(s.queue[:n]) {
			break
		}
		c.countBatch(s, n)
		c.isBatchDelayed = false
		proposed += n
	}
	c.queue = slices.Delete(c.queue, 0, proposed)
	c.pacer.batched += uint64(proposed)
}

// rejectQueued fails all writes that have not been proposed.
func (c *core) rejectQueued(err error, eff *effects) {
	for i := range c.queue {
		eff.fail(&c.queue[i], err)
	}
	c.pacer.reject(err, eff)
	clear(c.queue)
	c.queue = c.queue[:0]
	c.queueBytes = 0
}

// maxScratchSize is the capacity in bytes above which the encoding buffer is not kept for reuse.
const maxScratchSize = 8 << 20

// propose packs writes into entries and passes them to Raft as one proposal. It returns false
// if Raft drops the proposal, which it does during a leadership transfer.
func (c *core) propose(writes []Write) bool {
	size := 0
	for i := range writes {
		if writes[i].Encoded == nil {
			size += kv.HeaderSize + writes[i].size
		}
	}
	buf := slices.Grow(c.scratch[:0], size)

	var entries []*raftpb.Entry
	elapsed := c.elapsed()
	for rest := writes; len(rest) > 0; {
		n := c.writesInNextEntry(rest)
		p := c.addPending()

		var data []byte
		data, buf = encodeEntry(buf, elapsed, rest[:n])
		elapsed = 0
		for i := range rest[:n] {
			p.add(&rest[i])
		}
		rest = rest[n:]

		entries = append(entries, &raftpb.Entry{Data: data})
	}
	c.scratch = buf
	if cap(buf) > maxScratchSize {
		c.scratch = nil
	}

	if !c.stepProposal(entries) {
		return false
	}
	c.histograms.CommandsPerProposal.Record(int64(len(writes)))
	for _, p := range c.pending[len(c.pending)-len(entries):] {
		c.queueBytes -= p.bytes
		c.recordProposed(p)
	}
	return true
}

// elapsed returns the nanoseconds by which the first entry of a proposal advances the clock by which
// sessions expire. It counts ticks and not wall time, because ticks stop while the process is
// suspended and clients cannot renew sessions.
func (c *core) elapsed() int64 { return int64(c.ticks-c.lastProposalTick) * int64(c.cfg.Tick) }

// addPending adds an entry that is about to be proposed to the pending ones.
func (c *core) addPending() *pendingEntry {
	p := pendingEntryPool.Get().(*pendingEntry)
	p.term = c.term
	p.proposedAt = c.now.Sub(c.startTime)
	c.pending = append(c.pending, p)
	return p
}

// stepProposal passes entries to Raft, for each of which addPending has been called. If Raft drops
// them, it undoes those calls and returns false.
//
// Raft sends only one append for each MsgProp. Entries that don't fit would wait for a response, even if more
// appends may be in flight (pitfall "A proposal sends only one append"), so each append gets a
// MsgProp of its own.
func (c *core) stepProposal(entries []*raftpb.Entry) bool {
	var err error // is the same for all parts, because it depends only on Raft's role
	for rest := entries; len(rest) > 0; {
		n := c.entriesInNextAppend(rest)
		err = c.rn.Step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(c.cfg.ID), Entries: rest[:n]})
		rest = rest[n:]
	}
	if errors.Is(err, raft.ErrProposalDropped) {
		firstNew := len(c.pending) - len(entries)
		for _, p := range c.pending[firstNew:] {
			p.free()
		}
		c.pending = slices.Delete(c.pending, firstNew, len(c.pending))
		return false
	}
	if err != nil {
		panic(fmt.Sprintf("unexpected error from Raft for a proposal: %v", err))
	}

	c.lastProposalTick = c.ticks
	c.counters.Proposals++
	c.counters.Entries += uint64(len(entries))
	return true
}

// entriesInNextAppend returns how many of the leading entries of a proposal fit into one append, which is
// at least one. Raft counts their encoded size, including the term and the index that it is yet to assign.
func (c *core) entriesInNextAppend(entries []*raftpb.Entry) int {
	const tagBytes = 3                                     // of the term, the index and the data
	lastIndex := c.flow.lastIndex + uint64(len(c.pending)) // an estimate, of which only the length matters
	overhead := tagBytes + protowire.SizeVarint(c.term) + protowire.SizeVarint(lastIndex)

	entries = entries[:min(len(entries), c.cfg.maxAppendCount())]
	var size uint64
	for i, e := range entries {
		size += uint64(overhead + protowire.SizeBytes(len(e.GetData())))
		if size > c.cfg.AppendSize {
			return max(1, i)
		}
	}
	return len(entries)
}

// recordProposed counts the writes of a proposed entry as pending, and adds them to the metrics.
func (c *core) recordProposed(p *pendingEntry) {
	c.pendingWrites += len(p.refs)
	c.histograms.CommandsPerEntry.Record(int64(len(p.refs)))
	if len(p.refs) > 1 {
		c.counters.PackedEntries++
	}
	for _, a := range p.arrivals {
		c.histograms.Queue.RecordN(int64(p.proposedAt-a.at), a.writes)
	}
}

// encodeEntry returns the data of an entry that holds writes. It appends the data to buf and returns
// the extended buffer, unless the entry consists of one write that is already encoded. Either way
// the memory is only borrowed, which is safe because Raft copies proposals (pitfall "What Raft
// copies depends on its version").
func encodeEntry(buf []byte, elapsed int64, writes []Write) (data, extended []byte) {
	if encoded := writes[0].Encoded; encoded != nil && len(writes) == 1 {
		kv.AppendHeader(encoded[:0], elapsed)
		return encoded, buf
	}
	start := len(buf)
	buf = kv.AppendHeader(buf, elapsed)
	for i := range writes {
		buf = kv.AppendCommand(buf, &writes[i].Command)
	}
	return slices.Clip(buf[start:]), buf
}

// assignIndexes records the log indexes of the entries proposed since the last Ready, all of which
// are among the appended entries. They can be matched in order, because they are the only normal
// entries with data that a leader appends in its own term.
func (c *core) assignIndexes(appended []*raftpb.Entry) {
	next := len(c.pending)
	for next > 0 && c.pending[next-1].index == 0 {
		next--
	}
	for _, e := range appended {
		hasCommands := e.GetType() == raftpb.EntryNormal && len(e.GetData()) > 0
		if hasCommands && next < len(c.pending) && e.GetTerm() == c.pending[next].term {
			c.pending[next].index = e.GetIndex()
			next++
		}
	}
}

// popPending removes and returns the oldest pending entry.
func (c *core) popPending() *pendingEntry {
	p := c.pending[0]
	c.pending[0] = nil
	c.pending = c.pending[1:]
	c.pendingWrites -= len(p.refs)
	return p
}

// failPending fails the pending entries whose term is lower than beforeTerm.
func (c *core) failPending(beforeTerm uint64, err error, eff *effects) {
	for len(c.pending) > 0 && c.pending[0].term < beforeTerm {
		p := c.popPending()
		eff.failedWrites = append(eff.failedWrites, failedWrites{refs: p.refs, bytes: p.bytes, err: err})
	}
}

// maxOutcomeTimeouts is the maximum number of election timeouts that a former leader waits to
// learn the outcome of its proposals.
const maxOutcomeTimeouts = 5

// isLeaderless reports whether there has been no sign of a leader for an election timeout. A leader
// that stepped down because it lost its quorum has already waited that long.
func (c *core) isLeaderless() bool {
	return c.role != raft.StateLeader && c.ticks >= max(c.failPendingTick, c.noVoteBefore)
}

// maybeFailPending fails a former leader's pending proposals with ErrUnknownOutcome once the new
// leader's entries are unlikely to reveal their outcome soon (see handleCommitted).
func (c *core) maybeFailPending(eff *effects) {
	if c.role == raft.StateLeader {
		return
	}
	// Heartbeats may get through while entries do not. Raft also does not apply an entry before it
	// is in this node's own WAL, which may be stalled.
	overdue := c.ticks >= c.deposedTick+maxOutcomeTimeouts*uint64(c.cfg.ElectionTicks)
	if c.isLeaderless() || overdue || c.isWALStalled() {
		c.failPending(math.MaxUint64, ErrUnknownOutcome, eff)
		c.abandonChange(ErrNotLeader, errChangeUnknown)
	}
}
