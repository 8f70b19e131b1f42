package load

import (
	"sync"
	"sync/atomic"
	"time"
)

// Request is one operation as its client saw it.
type Request struct {
	Client     int
	Start, End time.Time
	// Class is the tag that the operation has in an HdrHistogram log, such as "small-put".
	Class string
	// Bytes is the size of its values.
	Bytes int
	// LogIndex is that of its [Result].
	LogIndex uint64
	// Error is the name of a gRPC status code, or empty if the operation succeeded.
	Error string
}

// RequestLog keeps the operations of a load that complete after a given time, up to a budget. Those
// that are in flight when the budget runs out are kept too, or else the slowest would be missing. The zero
// value is ready to use, and it is safe for concurrent use.
type RequestLog struct {
	from, fullAt atomic.Pointer[time.Time] // nil before Start, and while there is room

	mu       sync.Mutex
	budget   int
	requests []Request
}

// Start sets the time and the budget. It must be called at most once.
func (l *RequestLog) Start(from time.Time, budget int) {
	l.budget = budget
	l.from.Store(&from)
}

// Requests returns the operations so far, and the time at which the budget ran out, which is zero if it has not.
func (l *RequestLog) Requests() (requests []Request, fullAt time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at := l.fullAt.Load(); at != nil {
		fullAt = *at
	}
	return l.requests, fullAt
}

// logRequest adds an operation that has ended to the pool's Requests, if that wants it.
func (e *execution) logRequest(client int, o *operation) {
	l := e.Requests
	if l == nil {
		return
	}
	if from := l.from.Load(); from == nil || o.end < from.Sub(e.base) {
		return
	}
	if fullAt := l.fullAt.Load(); fullAt != nil && o.start > fullAt.Sub(e.base) {
		return
	}
	r := Request{
		Client:   client,
		Start:    e.base.Add(o.start),
		End:      e.base.Add(o.end),
		Class:    e.plan.classTags()[o.op.class()],
		Bytes:    int(o.bytes),
		LogIndex: o.result.LogIndex,
	}
	if o.result.Err != nil {
		r.Error = errorCode(o.result.Err).String()
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.requests = append(l.requests, r)
	if len(l.requests) == l.budget {
		fullAt := r.End
		l.fullAt.Store(&fullAt)
	}
}
