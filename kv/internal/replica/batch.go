package replica

import (
	"math"
	"time"

	"raftlab/kv"
)

// Values of the setting batching.
const (
	BatchNone   = "none"
	BatchGreedy = "greedy"
	BatchLinger = "linger"
)

// Values of the setting packing.
const (
	PackEntry  = "entry"
	PackPacked = "packed"
)

// Batching decides how many queued writes form the next proposal. Strategy none proposes
// each write separately. Greedy proposes all writes that arrived while the raft goroutine
// was busy. Linger first holds the oldest write for a fixed time, so that others can join
// it: that makes fewer, larger proposals, but a lone client waits in vain.
type Batching struct {
	Strategy           string
	MaxCount, MaxBytes int // per proposal, unless Strategy is none; one write may exceed MaxBytes
	Linger             time.Duration
}

// next returns how many writes to propose now. The queue holds the given bytes, and its
// first write has an age. If take is 0, next wants another call after wait.
func (b *Batching) next(queue []Write, bytes int, age time.Duration) (take int, wait time.Duration) {
	fits := len(queue) < b.MaxCount && bytes < b.MaxBytes
	switch {
	case b.Strategy == BatchNone:
		return 1, 0
	case b.Strategy == BatchLinger && fits && age < b.Linger:
		return 0, b.Linger - age
	case fits:
		return len(queue), 0
	}
	return countFitting(queue[:min(len(queue), b.MaxCount)], 0, b.MaxBytes), 0
}

// writesInNextEntry returns how many writes share the next entry.
func (c *core) writesInNextEntry(writes []Write) int {
	limit := c.cfg.PackSize
	if c.maxEntrySize < math.MaxInt { // a peer may accept less
		limit = min(limit, int(c.maxEntrySize)-maxEntryOverhead)
	}
	return countFitting(writes, kv.HeaderSize, limit)
}

// countFitting returns how many writes fit into a limit in bytes beside size others, at least one.
func countFitting(writes []Write, size, limit int) int {
	n := 0
	for n < len(writes) && (n == 0 || size+writes[n].size <= limit) {
		size += writes[n].size
		n++
	}
	return n
}

// maxEntryOverhead is the most that an encoded raft entry adds to its data, in bytes: a tag and
// a number for its term, its index and the size of the data.
const maxEntryOverhead = 3 + 3*10

// noLimit disables the limit on the size of entries.
const noLimit = math.MaxUint64
