package replica

import (
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

// mailbox passes work to one goroutine, which takes all that arrived while it was busy at
// once.
type mailbox[T any] struct {
	wake chan struct{} // signals new work, or the end

	mu     sync.Mutex
	fresh  T
	spare  T
	reset  func(*T) // empties a T for reuse and releases its contents
	closed bool
}

func newMailbox[T any](reset func(*T)) *mailbox[T] {
	return &mailbox[T]{wake: make(chan struct{}, 1), reset: reset}
}

// put adds work and signals it. It returns false if the mailbox is closed.
func (m *mailbox[T]) put(add func(*T)) bool {
	ok := m.add(add)
	if ok {
		m.signal()
	}
	return ok
}

// add is put for a caller that takes the work itself.
func (m *mailbox[T]) add(add func(*T)) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.closed {
		add(&m.fresh)
	}
	return !m.closed
}

// close makes put return false. What the mailbox has can still be taken.
func (m *mailbox[T]) close() {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	m.signal()
}

func (m *mailbox[T]) signal() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// take returns the work that arrived since the last take, valid until the next, and whether
// more can follow.
func (m *mailbox[T]) take() (work *T, open bool) {
	m.reset(&m.spare)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fresh, m.spare = m.spare, m.fresh
	return &m.spare, !m.closed
}

// empty clears a slice for reuse and releases its contents.
func empty[T any](s *[]T) {
	clear(*s)
	*s = (*s)[:0]
}

// raftWork is the work for the core.
type raftWork struct {
	messages []*raftpb.Message
	received time.Duration // arrival of the first message with entries, relative to Core.began; 0 if none
	writes   []Write
	since    time.Time // arrival of the first write
	reads    []ReadWaiter
	leased   []ReadWaiter // lease reads
	applied  []*ApplyTask
	written  []*raftpb.Message // written by the journal
	calls    []func(*Core)
}

func (e *raftWork) reset() {
	empty(&e.messages)
	empty(&e.writes)
	empty(&e.reads)
	empty(&e.leased)
	empty(&e.applied)
	empty(&e.written)
	empty(&e.calls)
	e.received = 0
}

// journalWork is the work of the journal goroutine: appends, and the contents of the
// snapshots among them.
type journalWork struct {
	appends   []*raftpb.Message
	snapshots []*kv.View
}

func (w *journalWork) reset() {
	empty(&w.appends)
	empty(&w.snapshots)
}
