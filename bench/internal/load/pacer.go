package load

import (
	"math"
	"math/rand/v2"
	"sync"
	"time"
)

// pacer is the schedule of an open loop: each operation is due at its offset from the start, however
// late the ones before it were. All clients take operations from one schedule, so a slow target delays
// operations that are due, and the delay is measured.
//
// Random arrivals are a Poisson process, as of many independent users: the times between
// them are exponential.
type pacer struct {
	gap float64 // nanoseconds between operations, on average

	mu     sync.Mutex
	random *rand.Rand // nil for even arrivals
	next   float64    // when the next operation is due, in nanoseconds
}

// newPacer begins the schedule of a load. Equal seeds give equal arrivals.
func newPacer(c *Config) *pacer {
	p := &pacer{gap: 1e9 / c.Rate}
	if c.Arrivals == Random {
		p.random = rand.New(rand.NewPCG(c.Seed, 0)) //nolint:gosec // a schedule, not a secret
		p.next = p.wait()
	}
	return p
}

// wait returns the time from one operation to the next.
func (p *pacer) wait() float64 {
	if p.random == nil {
		return p.gap
	}
	return p.gap * p.random.ExpFloat64()
}

// take gives the caller the next operation and returns its due time.
func (p *pacer) take() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	due := time.Duration(min(math.Round(p.next), 1<<62)) // at the lowest rates it may not fit
	p.next += p.wait()
	return due
}

// behind reports whether operations due before an offset have not been taken.
func (p *pacer) behind(at time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.next < float64(at)
}

// due counts the operations due from one time to before another.
func (c *Config) due(from, to time.Duration) (n uint64) {
	p := newPacer(c)
	for at := p.take(); at < to; at = p.take() {
		if at >= from {
			n++
		}
	}
	return n
}
