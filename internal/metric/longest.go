package metric

import (
	"slices"
	"sync"
	"time"
)

// LongestSpan finds the longest execution of an operation since any given time. Reading it resets
// nothing, so it can have several readers. The zero value is ready to use, and it is safe for
// concurrent use.
type LongestSpan struct {
	mu      sync.Mutex
	running []time.Time
	// ended is the monotonic queue of a sliding-window maximum. Of n random durations, it keeps about ln(n).
	//
	// Invariant: each span ended no later than the next one, and took longer.
	ended []Span
}

// Begin records that an execution begins now. The caller must pass the result to [LongestSpan.End].
func (l *LongestSpan) Begin() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	start := time.Now()
	l.running = append(l.running, start)
	return start
}

// End records that the execution that began at start has ended, with the given error or nil.
func (l *LongestSpan) End(start time.Time, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.running, start.Equal)
	l.running = slices.Delete(l.running, i, i+1)

	s := Span{Start: start, Duration: time.Since(start), Unfinished: err != nil}
	kept := min(len(l.ended), maxSpans-1) // a full queue loses its shortest span
	for kept > 0 && l.ended[kept-1].Duration <= s.Duration {
		kept--
	}
	l.ended = append(l.ended[:kept], s)
}

// Since returns the execution that has taken the most time between since and now, cut to that period,
// and whether there is one. It is Unfinished if its duration is only a lower bound, because it began
// earlier, has failed or is still running.
func (l *LongestSpan) Since(since time.Time) (longest Span, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	consider := func(s Span) {
		if s.Start.Before(since) {
			s = Span{Start: since, Duration: s.End().Sub(since), Unfinished: true}
		}
		if s.Duration > longest.Duration {
			longest = s
		}
	}
	for _, s := range l.ended {
		consider(s)
	}
	for _, start := range l.running {
		consider(Span{Start: start, Duration: time.Since(start), Unfinished: true})
	}
	return longest, longest.Duration > 0
}
