package load

import "time"

// The rule for the steady state; see "Steady state" in the package comment.
const (
	// settlingMargin is the relative change of a latency or a throughput that counts.
	settlingMargin = 0.05
	// minLatencyChange keeps the jitter of a real machine from passing for a queue.
	minLatencyChange = time.Millisecond
	// queueLatencies is the shortest warm-up of a target that has had a standing queue, in its
	// lowest latencies. Flow control releases one burst per round trip, and grpc-go widens its
	// window only in every second or third, so each quarter of the warm-up needs three.
	queueLatencies = 12
)

// responses summarizes the operations that have ended in some period.
type responses struct {
	count           int
	lowest, highest time.Duration // of their response times, or 0 without any
}

func (r *responses) add(other responses) {
	if r.count == 0 || other.count > 0 && other.lowest < r.lowest {
		r.lowest = other.lowest
	}
	r.highest = max(r.highest, other.highest)
	r.count += other.count
}

// isClearlyLonger reports whether latency a exceeds b by more than the margins.
func isClearlyLonger(a, b time.Duration) bool {
	return a-b > max(time.Duration(settlingMargin*float64(b)), minLatencyChange)
}

// responseSeries records the responses to one type of operation by the time of their arrival. Its
// buckets widen as needed, because a warm-up may last milliseconds or minutes.
type responseSeries struct {
	shift   int // a bucket is 1<<shift nanoseconds wide
	buckets [256]responses
}

// index returns the bucket for a time, and invalidates earlier results.
func (s *responseSeries) index(at time.Duration) int {
	for ; int(at>>s.shift) >= len(s.buckets); s.shift++ {
		narrow := s.buckets
		clear(s.buckets[:])
		for i, b := range narrow {
			s.buckets[i/2].add(b)
		}
	}
	return int(at >> s.shift)
}

func (s *responseSeries) add(at, responseTime time.Duration) {
	i := s.index(at)
	s.buckets[i].add(responses{count: 1, lowest: responseTime, highest: responseTime})
}

// settling is how far a target has got on the way to its steady state. The values are ordered.
type settling int

const (
	settled settling = iota
	tooEarlyToTell
	speedingUp
)

// settling judges the responses until now.
func (s *responseSeries) settling(now time.Duration) settling {
	end := s.index(now)
	eighths := func(from, to int) (sum responses) {
		for _, b := range s.buckets[from*end/8 : to*end/8] {
			sum.add(b)
		}
		return sum
	}
	var all responses
	for _, b := range s.buckets {
		all.add(b)
	}

	// As in CoDel (RFC 8289), a queue is standing if it delays even the fastest operation of some
	// period.
	hadQueueSince := func(eighth int) bool {
		for i := eighth; i < 8; i++ {
			if isClearlyLonger(eighths(i, i+1).lowest, all.lowest) {
				return true
			}
		}
		return false
	}
	// A backlog builds up while the throughput rises, and then drains while the latency falls. The
	// throughput rises in steps, so it needs the longer periods. Without a queue, it says nothing
	// about the target.
	throughputRises := float64(eighths(4, 8).count)/2 > (1+settlingMargin)*float64(eighths(2, 4).count)
	last := eighths(6, 8)
	latencyFalls := last.count > 0 && isClearlyLonger(eighths(4, 6).highest, last.highest)

	switch {
	case now < warmupLatencies*all.lowest, hadQueueSince(0) && now < queueLatencies*all.lowest:
		return tooEarlyToTell
	case hadQueueSince(4) && throughputRises, hadQueueSince(0) && latencyFalls:
		return speedingUp
	}
	return settled
}

// settling returns the state of the class that is furthest from its steady state. It waits for the
// first response of a class only until patience, after which the target counts as stalled.
func (t *classTimes) settling(now, patience time.Duration) settling {
	t.mu.Lock()
	defer t.mu.Unlock()
	state := settled
	for class, c := range t.classes {
		state = max(state, t.series[class].settling(now))
		if c.responses == 0 && c.inFlight > 0 && now < patience {
			state = max(state, tooEarlyToTell)
		}
	}
	return state
}
