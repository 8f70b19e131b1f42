package replica

import (
	"math"
	"time"

	"raftlab/kv"
)

// BatchStrategies is the table of all strategies, in the order in which help texts list them. The
// batching setting, its validation, the conformance test and the benchmarks all derive from it. It
// must not be modified at run time.
var BatchStrategies = []BatchStrategy{
	noBatching,
	greedyBatching,
	lingerBatching,
	adaptiveBatching,
}

// BatchStrategy describes one way to form proposals from queued writes.
type BatchStrategy struct {
	// Name is the value of Batching.Strategy that selects the strategy.
	Name string
	// Help completes a sentence that begins with the name.
	Help string
	// Uses names those of the settings batch-count, batch-size and linger that the strategy honors. It
	// is an error for a user to set one of the others.
	Uses []string

	// newBatcher returns the strategy's state for one term of a leader.
	newBatcher func(Batching) batcher
}

// batcher decides when a leader proposes its queued writes. Like the core, it has no clock of its own.
type batcher interface {
	// next returns how many writes from the front of the queue, which is not empty, to propose now. If n
	// is 0, wait must be positive, and next is called again after that time or at any earlier event.
	next(s batchState) (n int, wait time.Duration)
	// holdTime returns how much longer next would hold the queue back if a batch had no limits, or 0.
	holdTime(s batchState) time.Duration
	// arrived reports writes that are about to join the queue.
	arrived(s batchState, writes int)
	// committed reports an entry that is no longer in flight, and whose writers get their responses.
	committed(s batchState, e committedEntry)
}

// batchState is what a batcher is told about the leader.
type batchState struct {
	now      time.Duration // relative to core.startTime; never decreases
	queue    []Write       // oldest first
	bytes    int           // size of the commands in queue
	inFlight int           // writes that are proposed and not committed
	isPacing bool          // whether the chunks of a large write are being proposed as well
	// fsync is the recent latency of a write to the leader's WAL, or 0 without a WAL. It is at most what
	// a quorum takes to commit, so it does not grow if only the leader's disk stalls.
	fsync time.Duration
}

// age returns how long the oldest write has been in the queue.
func (s batchState) age() time.Duration { return s.now - s.queue[0].arrivedAt }

// committedEntry describes the commit of an entry.
type committedEntry struct {
	writes int
	// networkTime is how long its replication took apart from the wait for a follower's WAL, even if
	// the leader was waiting for its own WAL meanwhile.
	networkTime time.Duration
}

// LookupBatching returns the strategy with the given name, or the zero value if there is none.
func LookupBatching(name string) BatchStrategy {
	for _, s := range BatchStrategies {
		if s.Name == name {
			return s
		}
	}
	return BatchStrategy{}
}

// Values of the packing setting.
const (
	// PackEntry gives each write its own Raft entry.
	PackEntry = "entry"
	// PackPacked packs several writes into one Raft entry; see Config.PackSize.
	PackPacked = "packed"
)

const (
	// maxEntryOverhead is an upper bound on the bytes that encoding a Raft entry adds to its data:
	// a tag and a varint each for the term, the index and the length of the data.
	maxEntryOverhead = 3 + 3*10
	// noLimit stands for the absence of a limit on a size or an index.
	noLimit = math.MaxUint64
)

// Batching selects and configures the strategy that forms proposals from queued writes.
type Batching struct {
	// Strategy is the name of one of BatchStrategies.
	Strategy string
	// MaxCount limits the number of writes in a proposal.
	MaxCount int
	// MaxBytes limits the size of a proposal that has more than one write.
	MaxBytes int
	// Linger is how long BatchLinger waits for a batch to fill up.
	Linger time.Duration
}

// resetBatcher makes the batching strategy start over.
func (c *core) resetBatcher() {
	c.batcher = LookupBatching(c.cfg.Batching.Strategy).newBatcher(c.cfg.Batching)
	c.isBatchDelayed = false
}

// batchState returns the state for a batcher, with the given part of the queue.
func (c *core) batchState(queue []Write) batchState {
	s := batchState{
		now:      max(c.now.Sub(c.startTime), c.lastArrival),
		queue:    queue,
		bytes:    c.queueBytes,
		inFlight: c.pendingWrites,
		isPacing: len(c.pacer.writes) > 0,
	}
	if a := &c.appendMonitor; c.cfg.WAL != nil {
		s.fsync = min(a.latencies[0], a.latencies[1], a.quorumLatency)
	}
	return s
}

// hasRoom reports whether the whole queue is below the limits of a batch.
func (b *Batching) hasRoom(queue []Write, bytes int) bool {
	return len(queue) < b.MaxCount && bytes < b.MaxBytes
}

// largestBatch returns how many writes from the front of queue the limits allow.
func (b *Batching) largestBatch(queue []Write, bytes int) int {
	if b.hasRoom(queue, bytes) {
		return len(queue)
	}
	return countFitting(queue[:min(len(queue), b.MaxCount)], 0, b.MaxBytes)
}

// writesInNextEntry returns how many of the leading writes are packed into the next entry.
func (c *core) writesInNextEntry(writes []Write) int {
	limit := c.cfg.PackSize
	if c.maxEntrySize < math.MaxInt { // a peer may have a lower limit
		limit = min(limit, int(c.maxEntrySize)-maxEntryOverhead)
	}
	return countFitting(writes, kv.HeaderSize, limit)
}

// countFitting returns how many of the leading writes fit into limit bytes, of which used are
// already taken. The first write is always counted, even if it is too large.
func countFitting(writes []Write, used, limit int) int {
	n := 0
	for n < len(writes) && (n == 0 || used+writes[n].size <= limit) {
		used += writes[n].size
		n++
	}
	return n
}
