package replica

import "time"

// BatchLinger delays the oldest write by a fixed time so that others can join it. Proposals get fewer
// and larger, but a single client only sees higher latency.
const BatchLinger = "linger"

var lingerBatching = BatchStrategy{
	Name: BatchLinger,
	Help: "waits for more commands, trading latency for larger batches",
	Uses: []string{"batch-count", "batch-size", "linger"},
	next: func(b *Batching, queue []Write, bytes int, age time.Duration) (int, time.Duration) {
		if b.hasRoom(queue, bytes) && age < b.Linger {
			return 0, b.Linger - age
		}
		return b.largestBatch(queue, bytes), 0
	},
}
