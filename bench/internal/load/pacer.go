package load

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// maxSkippedArrivals is how many arrivals a schedule skips one by one, which takes milliseconds. That
// keeps it the same for all targets but those that are far behind.
const maxSkippedArrivals = 100_000

// arrival identifies an operation of a schedule.
type arrival struct {
	opType Class
	part   int // of the sizeLayout
	number int // among the operations of its type and its part, counted from 0
}

// schedule holds the arrivals of one type of operation. Each is due at a fixed offset from the start,
// no matter how late its predecessors were sent. Equal seeds produce equal schedules.
//
// Random arrivals form a Poisson process, which models many independent users: the gaps between them
// are exponentially distributed. The schedules of all types together are then one too. Their sizes
// follow a sizeSequence. With even arrivals, the operations of each size are evenly spaced as well.
type schedule struct {
	opType  Class
	layout  sizeLayout
	meanGap float64 // mean time between two operations, in nanoseconds

	random *rand.Rand // nil for even arrivals
	// sizes does not use random, so that the due times do not depend on the sizes.
	sizes   *sizeSequence
	nextDue float64 // due time of the next operation, in nanoseconds
	total   int     // number of operations so far
	byPart  []int   // the same for each part of the layout
}

// newSchedules returns the schedule of each type of operation in an open loop.
func newSchedules(c *Config) (schedules []*schedule) {
	layout := c.sizeLayout()
	for i, t := range c.types() {
		s := &schedule{
			opType:  t.class,
			layout:  layout,
			meanGap: 1e9 / (c.Rate * t.share),
			nextDue: float64(i) * 1e9 / c.Rate, // so that the types take turns
			byPart:  make([]int, len(layout)),
		}
		if c.Arrivals == Random {
			s.random = rand.New(rand.NewPCG(c.Seed, 2*uint64(i))) //nolint:gosec // the schedule must be reproducible
			s.sizes = newSizeSequence(layout, c.Seed, t.class)
			s.nextDue = s.nextGap()
		}
		schedules = append(schedules, s)
	}
	return schedules
}

// nextGap draws the time between two operations, in nanoseconds.
func (s *schedule) nextGap() float64 {
	if s.random == nil {
		return s.meanGap
	}
	return s.meanGap * s.random.ExpFloat64()
}

// due returns when the next operation is due.
func (s *schedule) due() time.Duration {
	return time.Duration(min(math.Round(s.nextDue), 1<<62)) // a very low rate would overflow a Duration
}

// next returns the next operation with its due time, and moves on.
func (s *schedule) next() (due time.Duration, a arrival) {
	due = s.due()
	a.opType = s.opType
	if s.random == nil {
		a.part, _ = s.layout.locate(s.total)
	} else {
		a.part = s.sizes.next()
	}
	a.number = s.byPart[a.part]
	s.byPart[a.part]++
	s.total++
	s.nextDue += s.nextGap()
	return due, a
}

// skipUntil drops the operations that are due before a time, and returns their number. Beyond
// maxSkippedArrivals, that is the expected number.
func (s *schedule) skipUntil(until time.Duration) (skipped uint64) {
	if expected := math.Floor((float64(until) - s.nextDue) / s.meanGap); expected > maxSkippedArrivals {
		s.nextDue += expected * s.meanGap
		skipped = uint64(expected)
	}
	for ; s.due() < until; skipped++ {
		s.next()
	}
	return skipped
}

// pacer hands out the operations of some schedules in the order in which they are due. It is safe for
// concurrent use.
//
// Several clients claim operations from the same pacer, so a slow target delays operations that are
// already due, and that delay is part of their response time.
type pacer struct {
	mu        sync.Mutex
	schedules []*schedule
}

// claim assigns the next operation to the caller, and returns it with its due time.
func (p *pacer) claim() (due time.Duration, a arrival) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.MinFunc(p.schedules, func(a, b *schedule) int { return cmp.Compare(a.nextDue, b.nextDue) }).next()
}

// skipUntil drops the operations that are due before a time, and returns their number for each type.
func (p *pacer) skipUntil(until time.Duration) (skipped [numClasses]uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.schedules {
		skipped[s.opType] = s.skipUntil(until)
	}
	return skipped
}
