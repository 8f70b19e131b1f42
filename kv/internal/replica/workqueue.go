package replica

import (
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

// workQueue passes work to one goroutine, which takes all that arrived while it was busy at
// once.
type workQueue[T any] struct {
	wake chan struct{} // signals new work, or the end

	mu      sync.Mutex
	pending T
	spare   T
	reset   func(*T) // empties a T for reuse and releases its contents
	closed  bool
}

func newWorkQueue[T any](reset func(*T)) *workQueue[T] {
	return &workQueue[T]{wake: make(chan struct{}, 1), reset: reset}
}

// enqueue adds work and signals it. It returns false if the mailbox is closed.
func (m *workQueue[T]) enqueue(add func(*T)) bool {
	ok := m.enqueueWithoutSignal(add)
	if ok {
		m.signal()
	}
	return ok
}

// enqueueWithoutSignal is put for a caller that takes the work itself.
func (m *workQueue[T]) enqueueWithoutSignal(add func(*T)) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.closed {
		add(&m.pending)
	}
	return !m.closed
}

// close makes put return false. What the mailbox has can still be taken.
func (m *workQueue[T]) close() {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	m.signal()
}

func (m *workQueue[T]) signal() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// dequeueAll returns the work that arrived since the last take, valid until the next, and whether
// more can follow.
func (m *workQueue[T]) dequeueAll() (work *T, open bool) {
	m.reset(&m.spare)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pending, m.spare = m.spare, m.pending
	return &m.spare, !m.closed
}

// resetSlice clears a slice for reuse and releases its contents.
func resetSlice[T any](s *[]T) {
	clear(*s)
	*s = (*s)[:0]
}

// coreWork is the work for the core.
type coreWork struct {
	messages     []*raftpb.Message
	receivedAt   time.Duration // arrival of the first message with entries, relative to Core.began; 0 if none
	writes       []Write
	firstWriteAt time.Time // arrival of the first write
	reads        []ReadWaiter
	leaseReads   []ReadWaiter // lease reads
	applied      []*applyTask
	durable      []*raftpb.Message // written by the journal
	calls        []func(*core)
}

func (e *coreWork) reset() {
	resetSlice(&e.messages)
	resetSlice(&e.writes)
	resetSlice(&e.reads)
	resetSlice(&e.leaseReads)
	resetSlice(&e.applied)
	resetSlice(&e.durable)
	resetSlice(&e.calls)
	e.receivedAt = 0
}

// walWork is the work of the journal goroutine: appends, and the contents of the
// snapshots among them.
type walWork struct {
	appends   []*raftpb.Message
	snapshots []*kv.View
}

func (w *walWork) reset() {
	resetSlice(&w.appends)
	resetSlice(&w.snapshots)
}
