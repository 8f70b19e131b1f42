package load

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"time"
)

// A crossing is an acknowledged operation that was in flight at the start or the end of a window.
type crossing struct {
	class      Class
	bytes      float64       // its part of Measurement.ValueBytes
	start, end time.Duration // when it was sent, and when it completed
	// overtaken is the bytes of the operations that lay wholly in the window and completed before
	// this one. It is 0 unless the values differ in size.
	overtaken float64
}

// crosses reports whether an operation was in flight at a time.
func crosses(at, start, end time.Duration) bool { return start < at && at <= end }

// edges collects what sets the work of a window apart from the operations that it counts. It is safe for
// concurrent use.
type edges struct {
	mu        sync.Mutex
	crossings []crossing
	// responses is by how many the responses in the window exceed the counted operations, and bytes is
	// the same for their values. Both are 0 in a closed loop, which counts just these.
	responses [numClasses]float64
	bytes     float64
}

func (e *edges) addResponses(class Class, n, bytes float64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.responses[class] += n
	e.bytes += bytes
}

func (e *edges) add(c crossing) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.crossings = append(e.crossings, c)
}

// responsesOf returns how many operations of a class were acknowledged during the window.
func (e *edges) responsesOf(r *Measurement, class Class) float64 {
	return float64(r.counts.response[class].TotalCount()) + e.responses[class]
}

// outlast reports whether operations are too slow for a window to show their throughput; see "Throughput" in
// the package comment. It must not be called before all clients have stopped.
func (e *edges) outlast(r *Measurement, w *window) bool {
	return slices.ContainsFunc(e.crossings, func(c crossing) bool {
		isTooSlow := c.end-c.start > w.length()
		if r.Plan.isOpenLoop() { // a burst can hold up an operation, but does not hold back the later ones
			isTooSlow = c.start < w.start && c.end >= w.end
		}
		return isTooSlow && e.responsesOf(r, c.class) < 2
	})
}

// prorate sets the EdgeOperations and EdgeBytes of a finished measurement. The bytes and each class are
// prorated on their own, because the operations at the edges are not typical: a slow one is the
// likelier to cross an edge. It must not be called before all clients have stopped.
func (e *edges) prorate(r *Measurement, w *window) {
	// A fixed order also keeps the sums from depending on the order of the clients.
	slices.SortFunc(e.crossings, func(a, b crossing) int {
		return cmp.Or(cmp.Compare(a.end, b.end), cmp.Compare(a.start, b.start), cmp.Compare(a.bytes, b.bytes))
	})
	// If every operation that was due has succeeded, the target has achieved no more than that, even if
	// it has also worked off a backlog of the warm-up.
	limit := math.Inf(1)
	if r.Plan.isOpenLoop() && r.Errors+r.Unfinished+r.Backlog == 0 {
		limit = 0
	}

	bytes := proration{
		window:        w,
		crossings:     e.crossings,
		counted:       float64(r.ValueBytes) + e.bytes,
		weight:        func(c crossing) float64 { return c.bytes },
		addsOvertaken: true,
	}
	r.EdgeBytes = min(e.bytes+bytes.credit(), limit)
	for _, class := range AllClasses {
		if r.counts.response[class] == nil {
			continue
		}
		operations := proration{
			window:    w,
			crossings: slices.DeleteFunc(slices.Clone(e.crossings), func(c crossing) bool { return c.class != class }),
			counted:   e.responsesOf(r, class),
			weight:    func(crossing) float64 { return 1 },
		}
		r.EdgeOperations[class] = min(e.responses[class]+operations.credit(), limit)
	}
}

// proration corrects one measure of the work in a window, such as its operations or its bytes.
type proration struct {
	window    *window
	crossings []crossing             // in the order of their completion
	counted   float64                // the work of the operations that have completed in the window
	weight    func(crossing) float64 // the work of one operation
	// addsOvertaken is set for bytes. Small values may overtake a large one, which then gets only
	// the rate that they leave.
	addsOvertaken bool
}

// workAt returns how much of the operations that cross an edge a target that works at a steady rate
// must have done by then, or they could not have completed so soon after it.
func (p *proration) workAt(edge time.Duration, perSecond float64) (done float64) {
	total := 0.0
	for _, c := range p.crossings {
		if !crosses(edge, c.start, c.end) {
			continue
		}
		total += p.weight(c)
		completed := total
		if p.addsOvertaken && edge == p.window.start { // nothing is sent after the other edge
			completed += c.overtaken
		}
		done = max(done, min(total, completed-perSecond*(c.end-edge).Seconds()))
	}
	return done
}

// credit returns what it adds to the counted work if each crossing counts by the share of its
// latency that lies in the window.
func (p *proration) credit() float64 {
	w := p.window
	correction := 0.0
	for _, c := range p.crossings {
		correction += p.weight(c) * w.share(c.start, c.end)
		if c.end < w.end { // the window has counted all of it
			correction -= p.weight(c)
		}
	}
	// An operation gets credit for waiting in a queue. That cancels out between the two edges, but
	// not if the queue has grown or the batches have shrunk in between, so the credit must not
	// exceed the work done. That depends on the rate, so bisection finds the largest credit that
	// holds.
	holds := func(credit float64) bool {
		rate := (p.counted + credit) / w.length().Seconds()
		return credit <= p.workAt(w.end, rate)-p.workAt(w.start, rate)
	}
	return largestThatHolds(-p.counted, correction, holds)
}

// largestThatHolds returns the largest value from low to high for which a condition holds, which it must do
// for all smaller ones.
func largestThatHolds(low, high float64, holds func(float64) bool) float64 {
	const bisections = 40 // they narrow the range to a trillionth
	if holds(high) {
		return high
	}
	for range bisections {
		if middle := (low + high) / 2; holds(middle) {
			low = middle
		} else {
			high = middle
		}
	}
	return low
}
