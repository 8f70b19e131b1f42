package replica

// BatchGreedy proposes all writes that arrived while the Raft goroutine was busy, without waiting for
// more.
const BatchGreedy = "greedy"

var greedyBatching = BatchStrategy{
	Name: BatchGreedy,
	Help: "batches whatever is queued and adds no latency",
	Uses: []string{"batch-count", "batch-size"},
	newBatcher: func(b Batching) batcher {
		return &lingerBatcher{cfg: Batching{MaxCount: b.MaxCount, MaxBytes: b.MaxBytes}} // without a linger time
	},
}
