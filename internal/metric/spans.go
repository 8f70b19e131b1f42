package metric

import (
	"slices"
	"sync"
	"time"
)

const (
	// spanSlot is the resolution of a SpanLog, which keeps one span for each slot.
	spanSlot = 100 * time.Millisecond
	// maxSpans is the number of spans that a SpanLog keeps. They cover more than three minutes.
	maxSpans = 2048
)

// Span is one execution of an operation.
type Span struct {
	// Start is when the operation began.
	Start time.Time
	// Duration is how long it took or, if it is Unfinished, how long it has taken so far.
	Duration time.Duration
	// Unfinished is true if the operation is still running. [LongestSpan.Since] has further cases.
	Unfinished bool
}

// End returns the time at which the operation ended or, if it is unfinished, was last seen running.
func (s Span) End() time.Time { return s.Start.Add(s.Duration) }

// SpanLog remembers when an operation recently ran and for how long, which a histogram can't. Of
// consecutive executions that begin in the same 100 ms, it keeps the longest. The zero value is ready
// to use, and it is safe for concurrent use.
type SpanLog struct {
	mu        sync.Mutex
	running   []time.Time
	finished  []Span
	forgotten time.Time // the latest end of a span that has been dropped to make room
}

// Begin records that an execution begins now. The caller must pass the result to [SpanLog.End].
func (l *SpanLog) Begin() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	start := time.Now()
	l.running = append(l.running, start)
	return start
}

// End records that the execution that began at start has ended, and returns its duration.
func (l *SpanLog) End(start time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.running, start.Equal)
	l.running = slices.Delete(l.running, i, i+1)

	s := Span{Start: start, Duration: time.Since(start)}
	last := len(l.finished) - 1
	if last < 0 || !l.finished[last].Start.Truncate(spanSlot).Equal(start.Truncate(spanSlot)) {
		l.finished = append(l.finished, s)
	} else if s.Duration > l.finished[last].Duration {
		l.finished[last] = s
	}
	if len(l.finished) > maxSpans {
		l.forgotten = l.finished[0].End()
		l.finished = l.finished[1:]
	}
	return s.Duration
}

// Since returns the spans that ended at or after a time, followed by those that are unfinished. Spans
// that ended up to the time forgotten are missing; it is zero if the log has dropped none.
func (l *SpanLog) Since(since time.Time) (spans []Span, forgotten time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.finished {
		if !s.End().Before(since) {
			spans = append(spans, s)
		}
	}
	for _, start := range l.running {
		spans = append(spans, Span{Start: start, Duration: time.Since(start), Unfinished: true})
	}
	return spans, l.forgotten
}
