package load

import (
	"time"
)

// RateTolerance is by how much a rate may exceed what the target has achieved, and still be sustained.
const RateTolerance = 1.05

// judgeRate sets Overloaded, Overloads and Inconclusive in the finished measurement of an open loop.
func (s *delaySeries) judgeRate(r *Measurement) {
	load := newNominalLoad(&r.Plan.Config)
	r.Overloads = s.overloads(load, r.Window())
	r.Overloaded = len(r.Overloads) > 0 || r.Backlog > r.Operations && !s.canShowTrend()
	isSustained := r.Backlog+r.Unfinished == 0 && s.showsSustained(load, r.Window())
	r.Inconclusive = !r.Overloaded && !isSustained
}

// showsSustained reports whether the target has achieved the rate of the load; see "Overload" in the package
// comment. It must not be called concurrently with add.
func (s *delaySeries) showsSustained(load *nominalLoad, window time.Duration) bool {
	var whole stretch
	for i := range s.buckets {
		whole.extend(&s.buckets[i])
	}
	for class, b := range whole {
		if b.count == 0 {
			continue
		}
		// The window has paid for the queue that it has inherited, and may leave as much behind.
		addedDelay := b.lastEnd - window.Seconds() - s.points(Class(class))[0].response
		if addedDelay > (RateTolerance-1)*window.Seconds() {
			return false
		}
	}

	// Keeping up proves nothing if the window happened to offer less than its rate. But some part of it
	// usually offers more.
	latency := whole.total().minResponse
	for first := range s.buckets {
		var part stretch
		for last := first; last < len(s.buckets); last++ {
			part.extend(&s.buckets[last])
			if part.achieves(load, latency) {
				return true
			}
		}
	}
	return false
}

// A stretch holds the operations of each class that were due in some consecutive buckets.
type stretch [numClasses]delayBucket

func (s *stretch) extend(next *stretch) {
	for class, b := range next {
		s[class].add(b)
	}
}

// total combines all classes.
func (s *stretch) total() (all delayBucket) {
	for _, b := range s {
		all.add(b)
	}
	return all
}

// achieves reports whether the target has served each class of the stretch at its rate, from when the first
// operation was due until the last one ended. latency is the lowest response time of the load.
func (s *stretch) achieves(load *nominalLoad, latency float64) bool {
	serves := func(seconds, uncounted float64) bool {
		for class, rate := range load.rates {
			fewest, _ := load.operationsIn(Class(class), s[class])
			if rate > 0 && RateTolerance*(fewest-uncounted) <= rate*seconds {
				return false
			}
		}
		return true
	}
	// A round trip does not occupy the target, so it can be subtracted. But the lowest latency may also cover the
	// work for the first operation, which then does not count.
	all := s.total()
	elapsed := all.lastEnd - all.firstDue
	return serves(elapsed, 0) || serves(max(0, elapsed-latency), 1)
}
