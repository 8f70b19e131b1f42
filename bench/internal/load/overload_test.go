package load

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/internal/testutil"
)

// seriesOf returns the series of a load's schedule with the response times of a model, which gets the operations in
// the order in which they are due.
func seriesOf(c *Config, window time.Duration, respond func(due time.Duration, large bool) time.Duration) *delaySeries {
	s := &delaySeries{}
	layout := c.sizeLayout()
	p := newPacer(c)
	for due, a := p.claim(); due < window; due, a = p.claim() {
		part := layout[a.part]
		s.add(classOf(Put, part.isLarge), int(part.Max), due, respond(due, part.isLarge))
	}
	return s
}

func (s *delaySeries) showsOverload(load *nominalLoad, window time.Duration) bool {
	return len(s.overloads(load, window)) > 0
}

// queue is a server that takes one operation at a time.
type queue struct{ freeAt time.Duration }

func (q *queue) serve(due, service time.Duration) (response time.Duration) {
	q.freeAt = max(q.freeAt, due) + service
	return q.freeAt - due
}

func TestOverloadFollowsTheUtilization(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, onlyChecksFigures)
	const seeds = 300
	for _, tt := range []struct {
		rate, utilization float64
		window            time.Duration
		want              bool
	}{
		{rate: 1000, utilization: 1.3, window: 2 * time.Second, want: true},
		{rate: 1000, utilization: 1.1, window: 10 * time.Second, want: true},
		{rate: 100, utilization: 1.3, window: 10 * time.Second, want: true},
		{rate: 20, utilization: 10, window: 2 * time.Second, want: true},
		{rate: 1000, utilization: 0.7, window: 2 * time.Second},
		// In these, bursts of arrivals build queues that last for much of the window.
		{rate: 20, utilization: 0.7, window: 2 * time.Second},
		{rate: 100, utilization: 0.9, window: 10 * time.Second},
		{rate: 1000, utilization: 0.99, window: 2 * time.Second},
	} {
		service := time.Duration(tt.utilization / tt.rate * float64(time.Second))
		wrong := 0
		for seed := range uint64(seeds) {
			c := &Config{Rate: tt.rate, Arrivals: Random, Seed: seed}
			var q queue
			s := seriesOf(c, tt.window, func(due time.Duration, _ bool) time.Duration { return q.serve(due, service) })
			if s.showsOverload(newNominalLoad(c), tt.window) != tt.want {
				wrong++
			}
		}
		assert.Zero(t, wrong, "%+v", tt)
	}
}

func TestBurstsOfLargeValuesAreNoOverload(t *testing.T) {
	const window = 2 * time.Second
	for seed := range uint64(300) {
		c := &Config{Rate: 400, Arrivals: Random, Seed: seed, ValueSize: 256, Large: LargeValues{Size: 1 << 20, Ratio: 0.02}}
		var link queue
		s := seriesOf(c, window, func(due time.Duration, large bool) time.Duration {
			if large {
				return link.serve(due, 87*time.Millisecond) // 70% of the link
			}
			return link.serve(due, 20*time.Microsecond)
		})
		assert.False(t, s.showsOverload(newNominalLoad(c), window), "seed %d", seed)
	}
}

// Retries with a backoff make some operations take seconds, however early or late they are due.
func TestScatterIsNoOverload(t *testing.T) {
	const (
		window = 4 * time.Second
		seeds  = 300
	)
	wrong := 0
	for seed := range uint64(seeds) {
		c := &Config{Rate: 100}
		random := rand.New(rand.NewPCG(seed, 0))
		s := seriesOf(c, window, func(time.Duration, bool) time.Duration {
			return time.Duration(random.ExpFloat64() * float64(time.Second))
		})
		if s.showsOverload(newNominalLoad(c), window) {
			wrong++
		}
	}
	assert.Less(t, wrong, seeds/10)
}

func TestOneOverloadedClassSuffices(t *testing.T) {
	const window = 2 * time.Second
	c := &Config{Rate: 400, ValueSize: 256, Large: LargeValues{Size: 1 << 20, Ratio: 0.02}}
	var link queue
	s := seriesOf(c, window, func(due time.Duration, large bool) time.Duration {
		if large {
			return link.serve(due, 190*time.Millisecond)
		}
		return time.Millisecond
	})
	overloads := s.overloads(newNominalLoad(c), window)
	assert.Len(t, overloads, 1)
	assert.InDelta(t, 8, overloads[LargePut].OfferedPerS, 1e-9)
	assert.InEpsilon(t, 1/0.190, overloads[LargePut].ServedPerS, 0.05)
}

// The server is at half of its capacity, until something happens at some time in the window.
func TestEventsAndOverload(t *testing.T) {
	const (
		window  = 4 * time.Second
		service = 500 * time.Microsecond
	)
	type model func(q *queue, due, at time.Duration) time.Duration
	stall := func(length time.Duration) model {
		return func(q *queue, due, at time.Duration) time.Duration {
			if due >= at {
				q.freeAt = max(q.freeAt, at+length)
			}
			return q.serve(due, service)
		}
	}
	slowdown := func(factor, delay time.Duration) model {
		return func(q *queue, due, at time.Duration) time.Duration {
			if due >= at {
				return q.serve(due, factor*service) + delay
			}
			return q.serve(due, service)
		}
	}
	for name, tt := range map[string]struct {
		model
		want bool
	}{
		"a brief stall":             {model: stall(300 * time.Millisecond)},
		"a stall beyond the window": {model: stall(10 * time.Second)},
		"a longer link":             {model: slowdown(1, time.Second)},
		"a third of the capacity":   {model: slowdown(3, 0), want: true},
	} {
		for at := time.Duration(0); at < window; at += 130 * time.Millisecond {
			if tt.want && at > window*3/4 { // too late to tell
				break
			}
			c := &Config{Rate: 1000, Arrivals: Random, Seed: uint64(at)}
			var q queue
			s := seriesOf(c, window, func(due time.Duration, _ bool) time.Duration { return tt.model(&q, due, at) })
			assert.Equal(t, tt.want, s.showsOverload(newNominalLoad(c), window), fmt.Sprint(name, " at ", at))
		}
	}
}

// The target falls to a third of its capacity for the last tenth of the window, which may be a passing event.
func TestBriefQueueAtTheEndIsNoOverload(t *testing.T) {
	const window = 4 * time.Second
	c := &Config{Rate: 100}
	var q queue
	s := seriesOf(c, window, func(due time.Duration, _ bool) time.Duration {
		if due >= window*9/10 {
			return q.serve(due, 20*time.Millisecond)
		}
		return q.serve(due, 5*time.Millisecond)
	})
	assert.False(t, s.showsOverload(newNominalLoad(c), window))
}

// The delay must grow by 2% of the window, but by at least 100 ms, and 1 s is always enough.
func TestNeededGrowthDependsOnTheWindow(t *testing.T) {
	const ms = time.Millisecond
	for name, tt := range map[string]struct {
		window, growth time.Duration
		want           bool
	}{
		"jitter in a short window":   {window: time.Second, growth: 90 * ms},
		"a queue in a short window":  {window: time.Second, growth: 200 * ms, want: true},
		"a drift in a longer window": {window: 30 * time.Second, growth: 400 * ms},
		"a backlog in a long window": {window: 200 * time.Second, growth: 2 * time.Second, want: true},
	} {
		const operations = 640
		c := &Config{Rate: operations / tt.window.Seconds()}
		var q queue
		s := seriesOf(c, tt.window, func(due time.Duration, _ bool) time.Duration {
			return q.serve(due, (tt.window+tt.growth)/operations)
		})
		assert.Equal(t, tt.want, s.showsOverload(newNominalLoad(c), tt.window), name)
	}
}

// A flow is what a window happens to offer of one class, evenly spaced from a time on.
type flow struct {
	class       Class
	size        int
	from, gap   time.Duration
	serviceTime time.Duration
}

// seriesOfFlows returns the series of a target that has a queue for each flow.
func seriesOfFlows(window time.Duration, flows ...flow) *delaySeries {
	s := &delaySeries{}
	for _, f := range flows {
		var q queue
		for due := f.from; due < window; due += f.gap {
			s.add(f.class, f.size, due, q.serve(due, f.serviceTime))
		}
	}
	return s
}

// The rate calls for a put and a get of 1,000 bytes every 20 ms, which would take the target 16 ms.
func TestWindowThatOffersMoreThanItsRateIsNoOverload(t *testing.T) {
	const ms, window = time.Millisecond, 2 * time.Second
	load := newNominalLoad(&Config{Rate: 100, ReadRatio: 0.5, ValueSize: 1000})
	gets := flow{class: SmallGet, size: 1000, gap: 20 * ms, serviceTime: ms}
	for name, puts := range map[string]flow{
		"twice as many puts":              {size: 1000, gap: 10 * ms, serviceTime: 16 * ms},
		"twice as many, of half the size": {size: 500, gap: 10 * ms, serviceTime: 16 * ms},
		"twice the size, on a link":       {size: 2000, gap: 20 * ms, serviceTime: 32 * ms},
	} {
		assert.False(t, seriesOfFlows(window, puts, gets).showsOverload(load, window), name)
	}
}

// An operation that overtakes the queue, and ends before the next is due, does not show that the target was idle.
func TestOvertakingDoesNotHideAnOverload(t *testing.T) {
	const window, gap = 8 * time.Second, 200 * time.Millisecond
	c := &Config{Rate: 1 / gap.Seconds()}
	var q queue
	s := seriesOf(c, window, func(due time.Duration, _ bool) time.Duration {
		switch {
		case due == 0:
			return time.Millisecond
		case due/gap%8 == 5:
			return gap / 4
		}
		return q.serve(due, 2*gap)
	})
	assert.True(t, s.showsOverload(newNominalLoad(c), window))
}
