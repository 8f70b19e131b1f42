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

	// next implements Batching.next. The queue is never empty.
	next func(b *Batching, queue []Write, bytes int, age time.Duration) (n int, wait time.Duration)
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

// Batching decides how many queued writes form the next proposal.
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

// next returns how many writes from the front of queue to propose now, given the queue's size in
// bytes and the age of its oldest write. If n is 0, next should be called again after wait.
func (b *Batching) next(queue []Write, bytes int, age time.Duration) (n int, wait time.Duration) {
	return LookupBatching(b.Strategy).next(b, queue, bytes, age)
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
