package replica

import "time"

// BatchLinger delays the oldest write by a fixed time so that others can join it. Proposals get fewer
// and larger, but a single client only sees higher latency.
const BatchLinger = "linger"

var lingerBatching = BatchStrategy{
	Name:       BatchLinger,
	Help:       "waits for more commands, trading latency for larger batches",
	Uses:       []string{"batch-count", "batch-size", "linger"},
	newBatcher: func(b Batching) batcher { return &lingerBatcher{cfg: b} },
}

type lingerBatcher struct{ cfg Batching }

func (b *lingerBatcher) next(s batchState) (int, time.Duration) {
	if wait := b.holdTime(s); wait > 0 && b.cfg.hasRoom(s.queue, s.bytes) {
		return 0, wait
	}
	return b.cfg.largestBatch(s.queue, s.bytes), 0
}

func (b *lingerBatcher) holdTime(s batchState) time.Duration { return max(0, b.cfg.Linger-s.age()) }

func (*lingerBatcher) arrived(batchState, int)              {}
func (*lingerBatcher) committed(batchState, committedEntry) {}
