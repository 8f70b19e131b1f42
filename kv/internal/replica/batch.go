package replica

import (
	"math"
	"time"

	"raftlab/kv"
)

// Values of the batching setting and of Batching.Strategy.
const (
	// BatchNone proposes each write separately.
	BatchNone = "none"
	// BatchGreedy proposes all writes that arrived while the Raft goroutine was busy, without
	// waiting for more.
	BatchGreedy = "greedy"
	// BatchLinger delays the oldest write by a fixed time so that others can join it. Proposals get
	// fewer and larger, but a single client only sees higher latency.
	BatchLinger = "linger"
)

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

// Batching decides how many queued writes form the next proposal.
type Batching struct {
	// Strategy is BatchNone, BatchGreedy or BatchLinger.
	Strategy string
	// MaxCount limits the number of writes in a proposal. BatchNone ignores it.
	MaxCount int
	// MaxBytes limits the size of a proposal that has more than one write.
	MaxBytes int
	// Linger is how long BatchLinger waits for a batch to fill up.
	Linger time.Duration
}

// next returns how many writes from the front of queue to propose now, given the queue's size in
// bytes and the age of its oldest write. If n is 0, next should be called again after wait.
func (b *Batching) next(queue []Write, bytes int, age time.Duration) (n int, wait time.Duration) {
	hasRoom := len(queue) < b.MaxCount && bytes < b.MaxBytes
	switch {
	case b.Strategy == BatchNone:
		return 1, 0
	case b.Strategy == BatchLinger && hasRoom && age < b.Linger:
		return 0, b.Linger - age
	case hasRoom:
		return len(queue), 0
	}
	return countFitting(queue[:min(len(queue), b.MaxCount)], 0, b.MaxBytes), 0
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
