package transport

import (
	"slices"
	"sync"
	"sync/atomic"

	pb "go.etcd.io/raft/v3/raftpb"
)

// queuedMessage is a message in a lane's queue.
type queuedMessage struct {
	message *pb.Message
	size    int    // encoded size without splitting, at most
	last    uint64 // sequence of its last frame, once sent
}

// messageSize returns the largest encoded size of a message in one frame.
func messageSize(m *pb.Message) int {
	n := appendOverhead + len(m.Context)
	for _, e := range m.Entries {
		n += fieldSize(entrySize(e))
	}
	return n
}

// maxQueued bounds the number of queued messages, whatever their size.
const maxQueued = 1 << 16

// sendQueue holds the messages for a lane's goroutine, which takes all of them at once. Any
// goroutine may push.
type sendQueue struct {
	maxBytes int64
	count    *peerCounters // for dropped messages
	wake     chan struct{} // capacity 1

	bytes atomic.Int64 // of all messages pushed but not released

	mu       sync.Mutex
	waiting  []queuedMessage
	spare    []queuedMessage
	closed   bool // push drops messages
	overflow bool // since the last take
	// Of the last append pushed: its term, the index before its entries, and the bytes behind it.
	term, before uint64
	behind       int64
}

func newSendQueue(maxBytes int64, count *peerCounters) *sendQueue {
	return &sendQueue{maxBytes: maxBytes, count: count, wake: make(chan struct{}, 1)}
}

// enqueue never blocks. It drops the message if the queue is closed or full, and returns true
// for the first message dropped since the last take. An empty queue accepts a message of
// any size.
//
// Raft repeats an append to a peer that is behind with each heartbeat, until the peer answers. Over a slow
// network the repetitions would fill the queue, so push ignores them while the first one waits.
func (q *sendQueue) enqueue(m queuedMessage) (overflowed bool) {
	first := false
	q.mu.Lock()
	bytes := q.bytes.Load()
	term, before, entries := m.message.GetTerm(), m.message.GetIndex(), len(m.message.GetEntries()) > 0
	switch {
	case q.closed:
		q.count.DroppedDisconnected.Add(1)
	case entries && bytes > q.behind && term == q.term && before == q.before:
	case len(q.waiting) >= maxQueued || bytes > 0 && bytes+int64(m.size) > q.maxBytes:
		q.count.DroppedQueueFull.Add(1)
		overflowed = !q.overflow
		q.overflow = true
	default:
		q.bytes.Add(int64(m.size))
		q.waiting = append(q.waiting, m)
		q.behind += int64(m.size)
		if entries {
			q.term, q.before, q.behind = term, before, 0
		}
		first = len(q.waiting) == 1
	}
	q.mu.Unlock()
	if first {
		q.signal()
	}
	return overflowed
}

func (q *sendQueue) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// dequeueAll returns all messages. The slice is valid until the next take; the bytes count until
// release.
func (q *sendQueue) dequeueAll() []queuedMessage {
	q.mu.Lock()
	defer q.mu.Unlock()
	messages := q.waiting
	clear(q.spare)
	q.waiting, q.spare = q.spare[:0], messages
	if cap(q.waiting) > 4096 {
		q.waiting = nil // free the memory of a burst
	}
	q.overflow = false
	return messages
}

// requeue returns messages to the front of the queue.
func (q *sendQueue) requeue(messages []queuedMessage) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = slices.Concat(messages, q.waiting)
	q.signal()
}

// release subtracts the bytes of messages that were sent or dropped.
func (q *sendQueue) release(bytes int) { q.bytes.Add(-int64(bytes)) }

func (q *sendQueue) open() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = false
}

// close drops all messages, including later ones until the next open.
func (q *sendQueue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.count.DroppedDisconnected.Add(uint64(len(q.waiting)))
	for i := range q.waiting {
		q.release(q.waiting[i].size)
	}
	q.waiting = nil
}
