package replica

import (
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

// workQueue passes work from many producers to one consumer at a time. Producers add to a batch of
// type T, and the consumer takes the whole batch at once. The queue is double-buffered, so it does
// not allocate in the steady state.
type workQueue[T any] struct {
	wake chan struct{} // signaled when work is enqueued or the queue is closed

	mu      sync.Mutex
	pending T        // the batch that producers add to
	spare   T        // the batch that the consumer is working on
	reset   func(*T) // empties a batch for reuse and drops its references
	closed  bool
}

func newWorkQueue[T any](reset func(*T)) *workQueue[T] {
	return &workQueue[T]{wake: make(chan struct{}, 1), reset: reset}
}

// enqueue calls add on the pending batch and wakes the consumer. It returns false if the queue is
// closed.
func (q *workQueue[T]) enqueue(add func(*T)) bool {
	ok := q.enqueueWithoutSignal(add)
	if ok {
		q.signal()
	}
	return ok
}

// enqueueWithoutSignal is like enqueue, for a caller that is about to dequeue the work itself.
func (q *workQueue[T]) enqueueWithoutSignal(add func(*T)) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.closed {
		add(&q.pending)
	}
	return !q.closed
}

// close makes further calls to enqueue fail. Work that is already queued can still be dequeued.
func (q *workQueue[T]) close() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	q.signal()
}

func (q *workQueue[T]) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// dequeueAll returns the work that was enqueued since the previous call, and whether the queue is
// still open. The batch is valid until the next call.
func (q *workQueue[T]) dequeueAll() (work *T, open bool) {
	q.reset(&q.spare)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.pending, q.spare = q.spare, q.pending
	return &q.spare, !q.closed
}

// resetSlice truncates a slice for reuse and drops its references.
func resetSlice[T any](s *[]T) {
	clear(*s)
	*s = (*s)[:0]
}

// coreWork is a batch of work for the core.
type coreWork struct {
	messages []*raftpb.Message
	// receivedAt is when the first message with entries arrived, relative to core.startTime. It is
	// 0 if there is no such message.
	receivedAt   time.Duration
	writes       []Write
	firstWriteAt time.Time // when the first of the writes arrived
	reads        []pendingRead
	leaseReads   []pendingRead
	applied      []*applyTask    // tasks that the apply goroutine has finished
	durable      []durableAppend // appends that the WAL goroutine has written
	calls        []func(*core)
}

func (w *coreWork) reset() {
	resetSlice(&w.messages)
	resetSlice(&w.writes)
	resetSlice(&w.reads)
	resetSlice(&w.leaseReads)
	resetSlice(&w.applied)
	resetSlice(&w.durable)
	resetSlice(&w.calls)
	w.receivedAt = 0
}

// walWork is a batch of work for the WAL goroutine.
type walWork struct {
	appends   []*raftpb.Message // of type MsgStorageAppend
	timings   []appendTiming    // parallel to appends
	snapshots []*kv.View        // the contents of the snapshots that these appends refer to
}

func (w *walWork) reset() {
	resetSlice(&w.appends)
	resetSlice(&w.timings)
	resetSlice(&w.snapshots)
}
