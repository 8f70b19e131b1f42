package inflight

import (
	"container/list"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"raftlab/internal/metric"
)

const (
	// SmallSize is the size in bytes up to which a message counts as small. [CallBytes] includes one
	// small request and one small response.
	SmallSize = 4 << 10
	// CallBytes is the approximate memory in bytes of a call that has a goroutine.
	CallBytes = 16 << 10

	// allowance is the number of bytes that a connection may hold even if the limit is reached. It is
	// less than the connection's own buffers take, and enough for a small call to be forwarded.
	allowance = 64 << 10

	// A connection may hold these multiples of the free bytes. If it is alone, large messages get half
	// of the limit. Calls, small messages and waiting requests may then fill it to four fifths.
	largeShare = 1
	smallShare = 4
)

// ErrOverloaded is the error for a call or request that was rejected before it had any effect.
var ErrOverloaded = errors.New("requests and responses in flight exceed their share of memory-limit: " +
	"retry later, or raise memory-limit")

// direction distinguishes requests from responses.
type direction int

const (
	requests direction = iota
	responses
	directions // the number of directions
)

// Config configures a Limiter. All sizes are in bytes.
type Config struct {
	// Limit is the memory for all calls in flight.
	Limit int64
	// StreamWindow is the server's flow-control window for a gRPC stream, which is how much a client
	// can send while its request waits.
	StreamWindow int64
	// MaxRequestSize is the size above which the gRPC server rejects a request.
	MaxRequestSize int64
	// WriteBuffer is the size of the gRPC server's write buffer. Only [Stats] depends on it.
	WriteBuffer int
	// StreamWorkers is the number of the gRPC server's stream workers. Only [Stats] depends on it.
	StreamWorkers int64
	// OnReject, if not nil, is called whenever a call or request fails with [ErrOverloaded]. It must be
	// safe for concurrent use.
	OnReject func()
}

// Limiter holds the limit of one node. It is safe for concurrent use. As long as everything fits,
// it takes no lock that connections share, and it has no goroutine or timer.
type Limiter struct {
	cfg        Config
	used       atomic.Int64 // excludes the overdrafts
	waiters    atomic.Int64
	rejections atomic.Uint64
	rejecting  metric.Recent
	watching   atomic.Bool // a timer is set to call closeStalled
	overdrafts [directions]overdraftWatch

	// Stats describes these counters.
	overWindow       atomic.Uint64
	nearLimit        atomic.Uint64
	fullWriteBuffers atomic.Uint64
	beyondWorkers    atomic.Uint64

	mu           sync.Mutex
	conns        map[*Conn]struct{}
	queues       [directions]queue
	stallTimeout time.Duration
}

// queue holds the messages of one direction that are waiting. It is empty unless overdrawn is set.
type queue struct {
	conns     []*Conn // those that have waiters, in round-robin order
	overdrawn bool    // a message holds the overdraft
}

// waiter is a message that is waiting for room.
type waiter struct {
	size      int64
	element   *list.Element // in its connection's list; nil once it has been granted
	overdraft bool          // it was granted the overdraft
	granted   chan struct{}
}

// New returns a limiter. It needs no cleanup.
func New(cfg Config) *Limiter {
	return &Limiter{cfg: cfg, conns: map[*Conn]struct{}{}, stallTimeout: defaultStallTimeout}
}

// Stats holds the metrics of a Limiter.
type Stats struct {
	// Bytes excludes the request and the response that may exceed the limit.
	Bytes uint64 `gauge:"client_bytes" usage:"memory of client requests and responses in flight that counts against its limit"`
	// Waiting is the number of messages that are waiting for room.
	Waiting uint64 `gauge:"client_waiting_messages" usage:"number of client requests and responses that are waiting for memory"`
	// Rejections is the number of times that [ErrOverloaded] was returned.
	Rejections uint64 `counter:"client_rejections" usage:"number of calls rejected because requests and responses in flight had reached their limit"`
	// Rejecting is set for a few seconds after each rejection.
	Rejecting bool `gauge:"client_rejecting" usage:"whether client_rejections has increased in the last 3 seconds"`
	// WindowReached is the number of requests that were larger than [Config.StreamWindow].
	WindowReached uint64 `counter:"client_window_reached" usage:"number of client requests that were larger than the flow-control window of their stream"`
	// NearLimit is the number of requests on which [Config.MaxRequestSize] may have had an effect.
	NearLimit uint64 `counter:"client_requests_near_limit" usage:"number of client requests that exceeded max-request-size, or that it may have kept from being a larger batch"`
	// FullWriteBuffers is the number of writes that were as large as [Config.WriteBuffer].
	FullWriteBuffers uint64 `counter:"client_full_write_buffers" usage:"number of writes to a client that were as large as grpc-write-buffer allows"`
	// BeyondWorkers is the number of RPCs that began while Bytes allowed for more calls than
	// [Config.StreamWorkers]. That is an upper bound, which saves counting the calls in flight.
	BeyondWorkers uint64 `counter:"client_calls_beyond_workers" usage:"upper bound on the number of RPCs that found all stream-workers busy"`
}

// Stats returns the current metrics.
func (l *Limiter) Stats() Stats {
	return Stats{
		Bytes:      uint64(l.used.Load()),
		Waiting:    uint64(l.waiters.Load()),
		Rejections: l.rejections.Load(),
		Rejecting:  l.rejecting.Occurred(),

		WindowReached:    l.overWindow.Load(),
		NearLimit:        l.nearLimit.Load(),
		FullWriteBuffers: l.fullWriteBuffers.Load(),
		BeyondWorkers:    l.beyondWorkers.Load(),
	}
}

// countRequest counts the limits that a request of the given size comes up against.
func (l *Limiter) countRequest(size int64) {
	if size > l.cfg.StreamWindow {
		l.overWindow.Add(1)
	}
	// The Go client ends a batch at this size, or at half of the limit if that is less. Either that batch
	// or the next one is then more than half full.
	const clientBatchSize = 64 << 10
	allowedBatch := l.cfg.MaxRequestSize / 2
	mayBeCutShort := allowedBatch < clientBatchSize && size > allowedBatch/2
	if mayBeCutShort || size > l.cfg.MaxRequestSize {
		l.nearLimit.Add(1)
	}
}

// Socket controls the network connection of a Conn. Its methods must be safe for concurrent use.
type Socket interface {
	// LimitUnsentBytes keeps the kernel from buffering so much that a slow client appears stalled.
	LimitUnsentBytes()
	// Disconnect closes the connection and logs the reason.
	Disconnect(reason string)
}

// Conn is the account of one client connection. It is safe for concurrent use.
type Conn struct {
	limiter  *Limiter
	socket   Socket
	held     atomic.Int64
	buffered atomic.Int64 // the part of held that belongs to waiting requests
	rejected atomic.Bool  // since the last check for stalls
	flows    [directions]flow

	// These fields are guarded by limiter.mu.
	waiters     [directions]list.List // of *waiter, oldest first
	heldBackFor time.Duration         // how much longer it counts as having waited or been rejected
}

// NewConn returns the account for a new connection. The caller must close it.
func (l *Limiter) NewConn(socket Socket) *Conn {
	c := &Conn{limiter: l, socket: socket}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns[c] = struct{}{}
	return c
}

// Close makes the limiter forget the connection. Its calls hold their bytes until they end. Close
// may be called more than once, and always returns nil.
func (c *Conn) Close() error {
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	delete(c.limiter.conns, c)
	return nil
}

// tryTake takes size bytes if the connection then holds at most share times the free bytes.
func (c *Conn) tryTake(size, share int64) bool {
	l := c.limiter
	for {
		used := l.used.Load()
		held := c.held.Load() + size
		counted := held
		if share == largeShare { // or else a long queue would leave no room to serve it
			counted = max(size, held-c.buffered.Load())
		}
		if held > allowance && counted > share*(l.cfg.Limit-used-size) {
			return false
		}
		if l.used.CompareAndSwap(used, used+size) {
			c.held.Add(size)
			return true
		}
	}
}

// shareFor returns the share that applies to a message of the given size.
func shareFor(size int64) int64 {
	if size <= SmallSize {
		return smallShare
	}
	return largeShare
}

// admit takes size bytes that can't wait, or returns ErrOverloaded.
func (c *Conn) admit(size int64) error {
	if c.tryTake(size, smallShare) {
		return nil
	}
	c.rejected.Store(true)
	c.limiter.rejections.Add(1)
	c.limiter.rejecting.Record()
	if onReject := c.limiter.cfg.OnReject; onReject != nil {
		onReject()
	}
	c.limiter.watchForStalls()
	return ErrOverloaded
}

// add changes the bytes that the connection holds, regardless of the limit.
func (c *Conn) add(delta int64) {
	l := c.limiter
	c.held.Add(delta)
	l.used.Add(delta)
	if delta < 0 && l.waiters.Load() > 0 {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.grantLocked()
	}
}

// tryOverdraft takes the overdraft if it is free.
func (l *Limiter) tryOverdraft(d direction) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	wasFree := !l.queues[d].overdrawn
	l.queues[d].overdrawn = true
	return wasFree
}

func (l *Limiter) returnOverdraft(d direction) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queues[d].overdrawn = false
	l.overdrafts[d].holder.Store(nil)
	l.grantLocked()
}

// enqueue adds a message to the waiters.
func (c *Conn) enqueue(d direction, size int64) *waiter {
	l := c.limiter
	l.watchForStalls()
	l.mu.Lock()
	defer l.mu.Unlock()
	w := &waiter{size: size, granted: make(chan struct{})}
	w.element = c.waiters[d].PushBack(w)
	if c.waiters[d].Len() == 1 {
		l.queues[d].conns = append(l.queues[d].conns, c)
	}
	l.waiters.Add(1)
	l.grantLocked() // bytes may have been returned since the caller tried to take them
	return w
}

// withdraw removes a waiter. It returns false if the waiter has already been granted.
func (c *Conn) withdraw(d direction, w *waiter) bool {
	l := c.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	if w.element == nil {
		return false
	}
	c.removeLocked(d, w)
	l.grantLocked() // the next waiter may be smaller
	return true
}

func (c *Conn) removeLocked(d direction, w *waiter) {
	c.waiters[d].Remove(w.element)
	w.element = nil
	c.limiter.waiters.Add(-1)
}

// grantLocked serves the waiters that can proceed, in order within each connection.
func (l *Limiter) grantLocked() {
	for d := range directions {
		q := &l.queues[d]
		var overdrawnBy *Conn
		for _, c := range q.conns {
			for c.waiters[d].Len() > 0 {
				w := c.waiters[d].Front().Value.(*waiter)
				if !c.tryTake(w.size, shareFor(w.size)) {
					if q.overdrawn {
						break
					}
					q.overdrawn = true
					w.overdraft = true
					overdrawnBy = c
				}
				c.removeLocked(d, w)
				close(w.granted)
			}
		}
		q.conns = slices.DeleteFunc(q.conns, func(c *Conn) bool { return c == overdrawnBy || c.waiters[d].Len() == 0 })
		if overdrawnBy != nil && overdrawnBy.waiters[d].Len() > 0 {
			q.conns = append(q.conns, overdrawnBy)
		}
	}
}
