package shaper

import (
	"sync"
	"time"

	"raftlab/internal/metric"
)

// FIFO is a bandwidth that serves whole requests in the order of their arrival, like the queue of a
// block device. It is safe for concurrent use.
type FIFO struct {
	bandwidth float64
	busy      *metric.BusyTime

	mu     sync.Mutex
	idleAt time.Time // when all requests so far will have been transferred
}

// NewFIFO returns a FIFO with a positive bandwidth in bytes per second. The FIFO adds the time for
// which it transfers to busy.
func NewFIFO(bandwidth int64, busy *metric.BusyTime) *FIFO {
	return &FIFO{bandwidth: float64(bandwidth), busy: busy}
}

// Enqueue adds a request of size bytes without blocking, and returns the time at which it and all
// requests before it will have been transferred. Idle time earns no credit.
func (f *FIFO) Enqueue(size int64) time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now := time.Now(); f.idleAt.Before(now) {
		f.idleAt = now
	}
	transfer := time.Duration(float64(size) / f.bandwidth * float64(time.Second))
	f.idleAt = f.idleAt.Add(transfer)
	f.busy.Schedule(transfer)
	return f.idleAt
}
