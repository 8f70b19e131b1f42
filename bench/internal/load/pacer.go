package load

import (
	"math"
	"math/rand/v2"
	"sync"
	"time"
)

// pacer is the arrival schedule of an open loop. It is safe for concurrent use.
//
// Each operation is due at a fixed offset from the start, no matter how late its predecessors were
// sent. All clients claim operations from the same schedule, so a slow target delays operations
// that are already due, and that delay is part of their response time.
//
// Random arrivals form a Poisson process, which models many independent users: the gaps between
// them are exponentially distributed. Large operations then follow a largeSequence. With even
// arrivals, they are evenly spaced too.
type pacer struct {
	meanGap    float64 // mean time between two operations, in nanoseconds
	largeRatio float64

	mu           sync.Mutex
	random       *rand.Rand // nil for even arrivals
	nextDue      float64    // due time of the next operation, in nanoseconds
	claimed      float64    // number of operations that have been claimed
	claimedLarge int        // number of those that are large
	// large does not use random, so that the due times do not depend on the sizes. It is nil if random is.
	large *largeSequence
}

// newPacer returns the schedule of a load. Equal seeds produce equal schedules.
func newPacer(c *Config) *pacer {
	p := &pacer{meanGap: 1e9 / c.Rate, largeRatio: c.Large.ratio()}
	if c.Arrivals == Random {
		p.random = rand.New(rand.NewPCG(c.Seed, 0)) //nolint:gosec // the schedule must be reproducible
		p.large = newLargeSequence(c)
		p.nextDue = p.nextGap()
	}
	return p
}

// nextGap draws the time between two operations, in nanoseconds.
func (p *pacer) nextGap() float64 {
	if p.random == nil {
		return p.meanGap
	}
	return p.meanGap * p.random.ExpFloat64()
}

// nextIsLarge draws the size of an operation.
func (p *pacer) nextIsLarge() bool {
	if p.large != nil {
		return p.large.next()
	}
	return math.Ceil((p.claimed+1)*p.largeRatio) > math.Ceil(p.claimed*p.largeRatio)
}

// arrival identifies an operation of the schedule.
type arrival struct {
	large  bool
	number int // among the operations of its size, counted from 0
}

// claim assigns the next operation to the caller, and returns it with its due time.
func (p *pacer) claim() (due time.Duration, a arrival) {
	p.mu.Lock()
	defer p.mu.Unlock()
	due = time.Duration(min(math.Round(p.nextDue), 1<<62)) // a very low rate would overflow a Duration
	a = arrival{number: int(p.claimed) - p.claimedLarge}
	if p.nextIsLarge() {
		a = arrival{large: true, number: p.claimedLarge}
		p.claimedLarge++
	}
	p.nextDue += p.nextGap()
	p.claimed++
	return due, a
}

// countDue replays the schedule and returns the number of operations that are due in [from, to).
func (c *Config) countDue(from, to time.Duration) uint64 {
	var n uint64
	p := newPacer(c)
	for due, _ := p.claim(); due < to; due, _ = p.claim() {
		if due >= from {
			n++
		}
	}
	return n
}
