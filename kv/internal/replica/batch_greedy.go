package replica

import "time"

// BatchGreedy proposes all writes that arrived while the Raft goroutine was busy, without waiting for
// more.
const BatchGreedy = "greedy"

var greedyBatching = BatchStrategy{
	Name:       BatchGreedy,
	Help:       "batches whatever is queued and adds no latency",
	Uses:       []string{"batch-count", "batch-size"},
	newBatcher: func(b Batching) batcher { return &greedyBatcher{cfg: b} },
}

type greedyBatcher struct {
	noFeedback
	cfg Batching
}

func (b *greedyBatcher) next(s batchState) (int, time.Duration) {
	return b.cfg.largestBatch(s.queue, s.bytes), 0
}

func (*greedyBatcher) holdTime(batchState) time.Duration { return 0 }
