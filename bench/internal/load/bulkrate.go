package load

import (
	"context"
	"sync"
	"time"

	"raftlab/internal/timer"
)

// RateLimit is the highest permitted number of requests per second. Zero means no limit.
type RateLimit float64

// TimeFor returns how long the given number of requests take at the limit, or 0 if there is none.
func (r RateLimit) TimeFor(requests int) time.Duration {
	if r == 0 {
		return 0
	}
	return time.Duration(min(float64(requests)*1e9/float64(r), 1<<61)) // a very low rate would overflow
}

// rateLimiter spaces requests evenly. Unlike the pacer of an open loop, it does not catch up after a
// stall, so it never causes a burst. It is safe for concurrent use.
type rateLimiter struct {
	interval time.Duration // 0 if there is no limit

	mu       sync.Mutex
	lastSlot time.Time // when the most recently admitted request may be sent
}

// wait blocks until one request may be sent, or until ctx is done.
func (l *rateLimiter) wait(ctx context.Context) error {
	if l.interval == 0 {
		return nil
	}
	l.mu.Lock()
	now := time.Now()
	delay := max(0, l.lastSlot.Add(l.interval).Sub(now))
	l.lastSlot = now.Add(delay)
	l.mu.Unlock()
	return timer.Sleep(ctx, delay)
}
