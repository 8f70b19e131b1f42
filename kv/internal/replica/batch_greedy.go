package replica

import "time"

// BatchGreedy proposes all writes that arrived while the Raft goroutine was busy, without waiting for
// more.
const BatchGreedy = "greedy"

var greedyBatching = BatchStrategy{
	Name: BatchGreedy,
	Help: "batches whatever is queued and adds no latency",
	Uses: []string{"batch-count", "batch-size"},
	next: func(b *Batching, queue []Write, bytes int, _ time.Duration) (int, time.Duration) {
		return b.largestBatch(queue, bytes), 0
	},
}
