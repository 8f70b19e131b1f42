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
	meanGap float64 // nanoseconds between operations, on average

	mu      sync.Mutex
	random  *rand.Rand // nil for even arrivals
	nextDue float64    // when the next operation is due, in nanoseconds
}

// newPacer begins the schedule of a load. Equal seeds give equal arrivals.
func newPacer(c *Config) *pacer {
	p := &pacer{meanGap: 1e9 / c.Rate}
	if c.Arrivals == Random {
		p.random = rand.New(rand.NewPCG(c.Seed, 0)) //nolint:gosec // a schedule, not a secret
		p.nextDue = p.nextGap()
	}
	return p
}

// nextGap returns the time from one operation to the next.
func (p *pacer) nextGap() float64 {
	if p.random == nil {
		return p.meanGap
	}
	return p.meanGap * p.random.ExpFloat64()
}

// claim gives the caller the next operation and returns its due time.
func (p *pacer) claim() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	due := time.Duration(min(math.Round(p.nextDue), 1<<62)) // at the lowest rates it may not fit
	p.nextDue += p.nextGap()
	return due
}

// isBehind reports whether operations due before an offset have not been taken.
func (p *pacer) isBehind(at time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.nextDue < float64(at)
}

// countDue counts the operations due from one time to before another.
func (c *Config) countDue(from, to time.Duration) (n uint64) {
	p := newPacer(c)
	for at := p.claim(); at < to; at = p.claim() {
		if at >= from {
			n++
		}
	}
	return n
}
