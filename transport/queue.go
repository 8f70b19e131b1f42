package transport

import (
	"slices"
	"sync"
	"sync/atomic"

	pb "go.etcd.io/raft/v3/raftpb"
)

const (
	// minQueueLength is the lowest bound on the length of a queue; see Config.MaxQueueLength.
	minQueueLength = 1 << 16
	// maxRetainedMessages bounds the capacity that a queue keeps after a burst.
	maxRetainedMessages = 4096

	// The bytes that a message and an entry occupy besides their encoding: the generated struct, and the
	// numbers to which it points.
	messageMemory = 256
	entryMemory   = 120
)

// queuedMessage is a message in a sendQueue.
type queuedMessage struct {
	message      *pb.Message
	size         int    // see maxEncodedSize
	memory       int    // the bytes that the message keeps alive
	lastSequence uint64 // sequence number of the message's last frame, once it has been sent
}

func newQueuedMessage(m *pb.Message) queuedMessage {
	size := maxEncodedSize(m)
	return queuedMessage{message: m, size: size, memory: size + messageMemory + entryMemory*len(m.Entries)}
}

// takeFirst returns the first message and the rest. It clears the first one's place, because the rest can take
// seconds on a slow link.
func takeFirst(waiting []queuedMessage) (first queuedMessage, rest []queuedMessage) {
	first, waiting[0] = waiting[0], queuedMessage{}
	return first, waiting[1:]
}

// maxEncodedSize returns an upper bound on the size of m when it is encoded as a single frame.
func maxEncodedSize(m *pb.Message) int {
	size := appendOverhead + len(m.Context)
	for _, e := range m.Entries {
		size += fieldSize(entrySize(e))
	}
	return size
}

// sendQueue is a bounded queue with many producers and one consumer, the lane's goroutine. It drops
// messages instead of blocking.
type sendQueue struct {
	maxBytes  int64
	maxLength int
	counters  *peerCounters
	ready     chan struct{} // has capacity 1; signaled when the queue becomes non-empty

	// These are the sums over all messages that have not been released, which includes those that the
	// lane has dequeued and is still sending. maxBytes bounds the memory.
	bytes  atomic.Int64
	memory atomic.Int64

	mu         sync.Mutex
	pending    []queuedMessage
	spare      []queuedMessage // the previous batch, whose memory dequeueAll reuses
	closed     bool
	overflowed bool // since the last dequeueAll
}

func newSendQueue(maxBytes int64, maxLength int, counters *peerCounters) *sendQueue {
	return &sendQueue{maxBytes: maxBytes, maxLength: maxLength, counters: counters, ready: make(chan struct{}, 1)}
}

// enqueue adds a message, or drops it if the queue is closed or full. It returns true for the first
// overflow since the last dequeueAll. An empty queue accepts a message of any size.
func (q *sendQueue) enqueue(m queuedMessage) (firstOverflow bool) {
	wasEmpty := false

	q.mu.Lock()
	memory := q.memory.Load()
	exceedsBytes := memory > 0 && memory+int64(m.memory) > q.maxBytes
	switch {
	case q.closed:
		q.counters.DroppedDisconnected.Add(1)
	case exceedsBytes || len(q.pending) >= q.maxLength:
		q.counters.DroppedQueueFull.Add(1)
		firstOverflow = !q.overflowed
		q.overflowed = true
	default:
		wasEmpty = len(q.pending) == 0
		q.acquire(m)
		q.pending = append(q.pending, m)
	}
	q.mu.Unlock()

	if wasEmpty {
		q.signal()
	}
	return firstOverflow
}

// mergeHeartbeat combines a heartbeat or heartbeat response with a pending one of the same type and
// term. It returns false if m is another kind of message or there is no such predecessor.
//
// The later message takes the place of the earlier one, because it has the newer commit index and
// also confirms the earlier ReadIndex rounds. A message without a context confirms none, so it
// never replaces one that has a context. To Raft, either case looks like a lost message.
func (q *sendQueue) mergeHeartbeat(m *pb.Message) bool {
	if m.GetType() != pb.MsgHeartbeat && m.GetType() != pb.MsgHeartbeatResp {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.IndexFunc(q.pending, func(queued queuedMessage) bool {
		return queued.message.GetType() == m.GetType() && queued.message.GetTerm() == m.GetTerm()
	})
	if i < 0 {
		return false
	}
	if earlier := &q.pending[i]; len(m.GetContext()) > 0 || len(earlier.message.GetContext()) == 0 {
		earlier.message = m // size stays what was acquired, which is off by a context at most
	}
	return true
}

func (q *sendQueue) signal() {
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// dequeueAll removes and returns all messages. The slice is valid until the next call. The messages
// count against the queue's limit until the caller releases them.
func (q *sendQueue) dequeueAll() []queuedMessage {
	q.mu.Lock()
	defer q.mu.Unlock()
	batch := q.pending
	clear(q.spare)
	q.pending = q.spare[:0]
	q.spare = batch
	if cap(q.pending) > maxRetainedMessages {
		q.pending = nil
	}
	q.overflowed = false
	return batch
}

// dequeueOne removes the message that take chooses, and returns it as a batch of one, or nil if the queue is empty.
func (q *sendQueue) dequeueOne(take func([]queuedMessage) (next queuedMessage, rest []queuedMessage)) []queuedMessage {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.overflowed = false
	if len(q.pending) == 0 {
		return nil
	}
	var next queuedMessage
	next, q.pending = take(q.pending)
	return []queuedMessage{next}
}

// requeue returns messages to the front of the queue. Their bytes must still be acquired.
func (q *sendQueue) requeue(messages []queuedMessage) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.pending = slices.Concat(messages, q.pending)
	q.signal()
}

// acquire counts a message against the queue's limit, without enforcing the limit.
func (q *sendQueue) acquire(m queuedMessage) {
	q.bytes.Add(int64(m.size))
	q.memory.Add(int64(m.memory))
}

// release frees the capacity of a message that has been sent or dropped.
func (q *sendQueue) release(m queuedMessage) {
	q.bytes.Add(-int64(m.size))
	q.memory.Add(-int64(m.memory))
}

// open makes a closed queue accept messages again.
func (q *sendQueue) open() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = false
}

// close drops all pending messages, and makes enqueue drop new ones until open is called.
func (q *sendQueue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.counters.DroppedDisconnected.Add(uint64(len(q.pending)))
	for i := range q.pending {
		q.release(q.pending[i])
	}
	q.pending = nil
}
