package replica

import (
	"context"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

// pacer holds the writes above Config.ChunkSize while the leader proposes them chunk by chunk, as fast
// as its window allows. Small writes are proposed in between.
//
// A write takes effect with its last chunk. Until that is proposed, the write counts as queued, so
// it can be rejected with the guarantee that it will never be applied. From then on it is pending
// like any other.
//
// A pacer is guarded by Replica.coreLock.
type pacer struct {
	// window is replaced whenever this node becomes the leader.
	//
	// Invariant: on a leader, window.inFlight is the total size of the current term's chunks in
	// core.pending. Any other bytes would never commit, so the window would wait forever to drain.
	window chunkWindow

	// writes holds the oldest write first.
	//
	// Invariant: after Advance, writes is empty unless this node is the leader. A write must not continue
	// in a later term, because the first entry of that term makes the stores drop its earlier chunks.
	writes []*pacedWrite

	// byStream lets route find the write that a new one must wait for.
	//
	// Invariant: byStream[s] == w if and only if w is in writes, w.Stream == s and s != 0. A stream thus
	// has at most one write in writes. With two, the shorter could overtake the longer.
	byStream map[uint64]*pacedWrite

	lastID  uint64
	turn    uint64 // the number of chunks so far
	batched uint64 // the number of writes so far that have left core.queue in a batch
}

// pacedWrite is a write whose last chunk has not been proposed.
type pacedWrite struct {
	Write
	id uint64

	// offset is the number of bytes of the encoded command that have been proposed.
	//
	// Invariant: 0 <= offset < size, so the write cannot take effect and is safe to reject.
	offset int

	// after and behind keep a stream in order. The write may start once pacer.batched has reached
	// after, and the later writes of its stream wait in behind.
	//
	// Invariant: if core.queue[i] belongs to the same stream, then pacer.batched+i < after. Otherwise
	// this write could overtake that one.
	//
	// Invariant: after <= pacer.batched+len(core.queue), or this write might never start. The queue
	// must therefore only be rejected together with the pacer.
	after  uint64
	behind []Write
}

func (w *pacedWrite) remaining() int { return w.size - w.offset }

// queued returns the number of writes that the pacer holds.
func (p *pacer) queued() int {
	n := len(p.writes)
	for _, w := range p.byStream {
		n += len(w.behind)
	}
	return n
}

// route queues a write for the next batch, for pacing, or behind a paced write of its stream.
func (c *core) route(w *Write) {
	p := &c.pacer
	switch ahead := p.byStream[w.Stream]; {
	case ahead != nil:
		ahead.behind = append(ahead.behind, *w)
	case c.cfg.ChunkSize > 0 && w.size > c.cfg.ChunkSize:
		p.lastID++
		paced := &pacedWrite{Write: *w, id: p.lastID, after: p.batched + c.queuedAhead(w.Stream)}
		p.writes = append(p.writes, paced)
		if w.Stream != 0 {
			p.byStream[w.Stream] = paced
		}
	default:
		c.queue = append(c.queue, *w)
		c.queueBytes += w.size
	}
}

// proposeChunks proposes as many chunks as the window admits.
func (c *core) proposeChunks(eff *effects) {
	for len(c.pacer.writes) > 0 && c.mayPropose() {
		ok, wait := c.pacer.window.admits(c.now.Sub(c.startTime))
		if !ok {
			c.proposeAfter(wait)
			return
		}
		switch w := c.pacer.next(); {
		case w == nil:
			return
		case w.Canceled != nil && w.Canceled.Load():
			ok = c.abort(w, eff)
		default:
			ok = c.proposeChunk(w)
		}
		if !ok {
			return
		}
	}
}

// queuedAhead returns the number of writes that have to leave the queue before none of the given
// stream is left in it.
func (c *core) queuedAhead(stream uint64) uint64 {
	if stream == 0 {
		return 0
	}
	n := len(c.queue)
	for n > 0 && c.queue[n-1].Stream != stream {
		n--
	}
	return uint64(n)
}

// maxSharingWrites is the number of writes that compete for a chunk, which bounds the work per chunk.
const maxSharingWrites = 64

// next returns the write that gets the next chunk. The oldest write, which must not starve, takes turns
// with the one that is closest to its end, which should not wait for a much larger one. With equal
// shares for all, writes of the same size would all finish as late as the last of them.
//
// It passes over writes that wait for an earlier write of their stream, which may be lingering, and
// returns nil if all do.
func (p *pacer) next() *pacedWrite {
	var best *pacedWrite
	sharing := 0
	for _, w := range p.writes {
		if p.batched < w.after {
			continue
		}
		if best == nil || w.remaining() < best.remaining() {
			best = w
		}
		if sharing++; p.turn%2 == 0 || sharing == maxSharingWrites {
			break
		}
	}
	return best
}

// proposeChunk proposes the next chunk of w. It returns false if Raft drops the proposal.
func (c *core) proposeChunk(w *pacedWrite) bool {
	if w.Encoded == nil {
		w.Encoded = kv.AppendCommand(make([]byte, kv.HeaderSize, kv.HeaderSize+w.size), &w.Command)
	}
	size := nextChunkSize(w.remaining(), c.cfg.ChunkSize)
	data := w.Encoded[kv.HeaderSize+w.offset:][:size]
	p := c.proposeChunkEntry(kv.Chunk{ID: w.id, Offset: uint64(w.offset), Size: uint64(w.size), Data: data})
	if p == nil {
		return false
	}
	p.chunk = c.pacer.window.proposed(size, p.proposedAt)
	c.pacer.turn++
	c.counters.ChunkEntries++

	if w.offset += size; w.remaining() == 0 {
		if c.needsFollowers() {
			p.proposedAt = w.arrivedAt // its wait for the window counts as flow control, not as time in the queue
		}
		p.add(&w.Write)
		c.histograms.CommandsPerProposal.Record(1)
		c.recordProposed(p)
		c.removePaced(w)
	}
	return true
}

// nextChunkSize returns how many of a write's remaining bytes its next chunk takes. The chunks are of equal
// size, because a tiny last one would understate the base latency.
func nextChunkSize(remaining, limit int) int { return remaining / chunkCount(remaining, limit) }

func chunkCount(bytes, limit int) int { return (bytes-1)/limit + 1 }

// ChunkPosition returns which chunk of how many c is, from 1, if a leader with the given [Config.ChunkSize]
// has cut it. It returns zeros for a chunk that such a leader cannot have cut.
func ChunkPosition(c kv.Chunk, chunkSize int) (number, total int) {
	remaining := int(c.Size - c.Offset)
	if chunkSize == 0 || remaining == 0 || len(c.Data) != nextChunkSize(remaining, chunkSize) {
		return 0, 0
	}
	total = chunkCount(int(c.Size), chunkSize)
	return total - chunkCount(remaining, chunkSize) + 1, total
}

// abort gives up a write whose client no longer waits for it. It returns false if Raft drops the
// entry that makes all nodes forget its chunks.
func (c *core) abort(w *pacedWrite, eff *effects) bool {
	if w.offset > 0 && c.proposeChunkEntry(kv.Chunk{ID: w.id}) == nil {
		return false
	}
	eff.fail(&w.Write, context.Canceled)
	c.removePaced(w)
	return true
}

// proposeChunkEntry proposes an entry without waiters, and returns nil if Raft drops it.
func (c *core) proposeChunkEntry(chunk kv.Chunk) *pendingEntry {
	c.scratch = kv.AppendChunkEntry(c.scratch[:0], c.elapsed(), chunk)
	p := c.addPending()
	if !c.stepProposal([]*raftpb.Entry{{Data: c.scratch}}) {
		return nil
	}
	return p
}

// removePaced removes w from the pacer, and lets the later writes of its stream proceed.
func (c *core) removePaced(w *pacedWrite) {
	p := &c.pacer
	i := slices.Index(p.writes, w)
	p.writes = slices.Delete(p.writes, i, i+1)
	delete(p.byStream, w.Stream)
	for i := range w.behind {
		if next := p.byStream[w.Stream]; next != nil {
			next.behind = w.behind[i:]
			return
		}
		c.route(&w.behind[i])
		w.behind[i] = Write{} // the rest of the array may live much longer than this value
	}
}

// reject fails all writes. It is only called when this node's term as the leader is ending, so the
// next term drops their chunks.
func (p *pacer) reject(err error, eff *effects) {
	for _, w := range p.writes {
		eff.fail(&w.Write, err)
		for i := range w.behind {
			eff.fail(&w.behind[i], err)
		}
	}
	p.writes = nil
	clear(p.byStream)
}

// proposeAfter has Advance called again after wait, unless that is 0.
func (c *core) proposeAfter(wait time.Duration) {
	if at := c.now.Add(wait); wait > 0 && (c.proposalDueAt.IsZero() || at.Before(c.proposalDueAt)) {
		c.proposalDueAt = at
	}
}
