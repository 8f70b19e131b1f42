package load

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// A crossing is an acknowledged operation that was in flight at the start or the end of a window.
type crossing struct {
	class      Class
	bytes      float64       // its part of Measurement.ValueBytes
	start, end time.Duration // when it was due, and when it completed
	// overtaken is the bytes of the operations that lay wholly in the window and completed before
	// this one. It is 0 unless the values differ in size.
	overtaken float64
}

// crosses reports whether an operation was in flight at a time.
func crosses(at, start, end time.Duration) bool { return start < at && at <= end }

// edges collects the crossings of a window. It is safe for concurrent use.
type edges struct {
	mu        sync.Mutex
	crossings []crossing
}

func (e *edges) add(c crossing) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.crossings = append(e.crossings, c)
}

// outlast reports whether operations are too slow for a window to show their throughput; see "Accounting" in
// the package comment. It must not be called before all clients have stopped.
func (e *edges) outlast(r *Measurement, w *window) bool {
	if r.Plan.isOpenLoop() { // its throughput covers the drain too
		return false
	}
	return slices.ContainsFunc(e.crossings, func(c crossing) bool {
		return c.end-c.start > w.length() && r.counts.response[c.class].TotalCount() < 2
	})
}

// prorate sets the EdgeOperations, EdgeOperationsByClass and EdgeBytes of a finished measurement.
// Each is prorated on its own, because the operations at the edges are not typical: a slow one is
// the likelier to cross an edge. It must not be called before all clients have stopped.
func (e *edges) prorate(r *Measurement, w *window) {
	// A fixed order also keeps the sums from depending on the order of the clients.
	slices.SortFunc(e.crossings, func(a, b crossing) int {
		return cmp.Or(cmp.Compare(a.end, b.end), cmp.Compare(a.start, b.start), cmp.Compare(a.bytes, b.bytes))
	})
	correction := func(p proration) float64 {
		p.window = w
		p.crossings = e.crossings
		if r.Plan.isOpenLoop() {
			return p.openLoop(w.length() + r.DrainTime)
		}
		return p.closedLoop()
	}

	r.EdgeOperations = correction(proration{counted: float64(r.Operations), weight: func(crossing) float64 { return 1 }})
	r.EdgeBytes = correction(proration{
		counted:       float64(r.ValueBytes),
		weight:        func(c crossing) float64 { return c.bytes },
		addsOvertaken: true,
	})
	for class, h := range r.counts.response {
		if h == nil {
			continue
		}
		weight := func(c crossing) float64 {
			if c.class == Class(class) {
				return 1
			}
			return 0
		}
		r.EdgeOperationsByClass[class] = correction(proration{counted: float64(h.TotalCount()), weight: weight})
	}
}

// proration corrects one measure of the work in a window, such as its operations or its bytes.
type proration struct {
	window    *window
	crossings []crossing             // in the order of their completion
	counted   float64                // the work of the operations that the window has counted
	weight    func(crossing) float64 // the work of one operation
	// addsOvertaken is set for bytes. Small values may overtake a large one, which then gets only
	// the rate that they leave.
	addsOvertaken bool
}

// workAt returns the work of the operations that cross an edge, and how much of it a target that
// works at a steady rate must have done by then, or they could not have completed so soon after it.
func (p *proration) workAt(edge time.Duration, perSecond float64) (total, done float64) {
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
	return total, done
}

// openLoop returns the work that the warm-up has left to a target that then did it and the counted
// work within elapsed. That work and the target's rate depend on each other.
func (p *proration) openLoop(elapsed time.Duration) float64 {
	total, _ := p.workAt(p.window.start, 0)
	return largestThatHolds(0, total, func(left float64) bool {
		_, done := p.workAt(p.window.start, (p.counted+left)/elapsed.Seconds())
		return left <= total-done
	})
}

// closedLoop returns what it adds to the counted work if each crossing counts by the share of its
// latency that lies in the window.
func (p *proration) closedLoop() float64 {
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
		_, before := p.workAt(w.start, rate)
		_, after := p.workAt(w.end, rate)
		return credit <= after-before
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
