package inflight

import (
	"context"
	"sync"
)

// Call is the account of one RPC or HTTP request. It is safe for concurrent use.
//
// A nil Call, and one that was begun without a connection, stands for a caller in the same process.
// Its methods count nothing and never wait.
type Call struct {
	conn *Conn

	mu        sync.Mutex
	active    bool
	awaiting  bool             // it is up to the client to send a request; see awaitClient
	held      int64            // bytes taken from conn
	overdrawn [directions]bool // the overdrafts that it holds
	sending   []Reservation    // responses that the client has yet to read, oldest first
	transfers [directions]transfer
}

type callKey struct{}

// NewContext returns a context that carries call.
func NewContext(ctx context.Context, call *Call) context.Context {
	return context.WithValue(ctx, callKey{}, call)
}

// FromContext returns the call that ctx carries, or nil.
func FromContext(ctx context.Context) *Call {
	call, _ := ctx.Value(callKey{}).(*Call)
	return call
}

func (c *Call) isExempt() bool { return c == nil || c.conn == nil }

// Begin starts a call whose state takes size bytes on conn, which may be nil. It never waits, and
// returns [ErrOverloaded] if there is no room. It must be called once, before any other method.
func (c *Call) Begin(conn *Conn, size int64) error {
	c.conn = conn
	if conn == nil {
		return nil
	}
	if err := conn.admit(size); err != nil {
		return err
	}
	c.active = true
	c.held = size
	c.beginTransfer(requests)
	return nil
}

// End returns everything that the call holds. It may be called more than once, and also after Begin
// has failed.
func (c *Call) End() {
	if c.isExempt() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.active {
		return
	}
	c.active = false
	c.stopAwaitingLocked()
	if len(c.sending) > 0 {
		c.completeTransfers(responses, len(c.sending))
		c.sending = nil
	}
	c.conn.add(-c.held)
	for d := range directions {
		if c.overdrawn[d] {
			c.overdrawn[d] = false
			c.conn.limiter.returnOverdraft(d)
		}
	}
}

// Admit reserves size bytes of further state for the call. It never waits, and returns
// [ErrOverloaded] if there is no room.
func (c *Call) Admit(size int64) (Reservation, error) {
	if c.isExempt() {
		return Reservation{}, nil
	}
	if err := c.conn.admit(size); err != nil {
		return Reservation{}, err
	}
	return c.adopt(Reservation{size: size})
}

// Pause reserves what the client of a gRPC stream can send while the server doesn't read from it.
// Otherwise it is like [Call.Admit].
func (c *Call) Pause() (Reservation, error) {
	if c.isExempt() {
		return Reservation{}, nil
	}
	return c.Admit(c.conn.limiter.cfg.StreamWindow)
}

// TryReserveResponse reserves size bytes for a response or a part of one, if they fit right away.
// It doesn't use the overdraft, so the caller may keep the reservation while it waits for another.
func (c *Call) TryReserveResponse(size int64) (r Reservation, ok bool) {
	return c.tryReserve(responses, size)
}

// TryReserveRequest is like [Call.TryReserveResponse] for a request.
func (c *Call) TryReserveRequest(size int64) (r Reservation, ok bool) {
	return c.tryReserve(requests, size)
}

func (c *Call) tryReserve(d direction, size int64) (r Reservation, ok bool) {
	if c.isExempt() {
		return Reservation{}, true
	}
	if !c.conn.tryTake(size, shareFor(size)) {
		return Reservation{}, false
	}
	r, err := c.adopt(Reservation{direction: d, size: size})
	return r, err == nil
}

// ReserveResponse reserves size bytes for a response, and waits for room if necessary. It fails
// with a context's error if ctx is done first or the call has ended.
func (c *Call) ReserveResponse(ctx context.Context, size int64) (Reservation, error) {
	return c.reserve(ctx, responses, size, 0)
}

// ReceiveRequest reserves size bytes for a request, waiting for room if necessary, and then calls
// receive to read it. receive should call [Call.Received] as the request arrives. The error is that
// of receive or of a context. After an error, the reservation is empty or lasts until the call ends.
func (c *Call) ReceiveRequest(ctx context.Context, size int64, receive func() error) (Reservation, error) {
	r, err := c.reserve(ctx, requests, size, 0)
	if err != nil {
		return r, err
	}
	return r, c.awaitClient(receive)
}

// awaitClient calls receive, during which the client counts as stalled if it sends nothing.
func (c *Call) awaitClient(receive func() error) error {
	if c.isExempt() {
		return receive()
	}
	c.mu.Lock()
	c.beginTransfer(requests) // the client is not to blame for the time that it has waited for room
	if c.active {
		c.awaiting = true
		c.conn.flows[requests].pending.Add(1)
	}
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.stopAwaitingLocked()
	}()
	return receive()
}

func (c *Call) stopAwaitingLocked() {
	if c.awaiting {
		c.awaiting = false
		c.completeTransfers(requests, 1)
	}
}

// reserve reserves size bytes for a message. buffered is the number of bytes that the message takes
// even while it waits. If there is no room for those, reserve returns ErrOverloaded.
func (c *Call) reserve(ctx context.Context, d direction, size, buffered int64) (Reservation, error) {
	if c.isExempt() {
		return Reservation{}, nil
	}
	r := Reservation{direction: d, size: size}
	if size == 0 || c.conn.tryTake(size, shareFor(size)) {
		return c.adopt(r)
	}
	if r.overdraft = c.conn.limiter.tryOverdraft(d); r.overdraft {
		return c.adopt(r)
	}

	if buffered > 0 {
		buffer, err := c.Admit(buffered)
		if err != nil {
			return Reservation{}, err
		}
		defer buffer.Release()
		c.conn.buffered.Add(buffered)
		defer c.conn.buffered.Add(-buffered)
	}
	w := c.conn.enqueue(d, size)
	select {
	case <-w.granted:
	case <-ctx.Done():
		if c.conn.withdraw(d, w) {
			return Reservation{}, ctx.Err()
		}
	}
	r.overdraft = w.overdraft
	return c.adopt(r)
}

// adopt makes the call the owner of what has been taken for r, or returns it if the call has ended.
func (c *Call) adopt(r Reservation) (Reservation, error) {
	if r.direction == responses && r.size > SmallSize {
		c.conn.socket.LimitUnsentBytes()
	}
	r.call = c
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.overdraft {
		c.holdOverdraftLocked(r.direction)
	} else {
		c.held += r.size
	}
	if !c.active {
		r.returnLocked()
		return Reservation{}, context.Canceled
	}
	return r, nil
}

func (c *Call) holdOverdraftLocked(d direction) {
	c.overdrawn[d] = true
	c.conn.limiter.overdrafts[d].holder.Store(c)
}

// Send records that a response is ready, so that it is now up to the client to read it. The call
// takes over r, which may be empty. On a gRPC stream, Send must be called once before each message,
// and r is released when that message has been written. Otherwise r lasts until the call ends.
func (c *Call) Send(r Reservation) {
	if c.isExempt() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.active {
		if len(c.sending) == 0 {
			c.beginTransfer(responses)
		}
		c.sending = append(c.sending, r)
		c.conn.flows[responses].pending.Add(1)
	}
}

// releaseSent releases the oldest response that was passed to Send, if there is one.
func (c *Call) releaseSent() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.sending) > 0 {
		c.sending[0].returnLocked()
		c.sending = append(c.sending[:0], c.sending[1:]...)
		c.completeTransfers(responses, 1)
	}
}

// Received records that a part of a request has arrived.
func (c *Call) Received() { c.recordProgress(requests) }

// Sent records that the client has accepted a part of a response.
func (c *Call) Sent() { c.recordProgress(responses) }

func (c *Call) recordProgress(d direction) {
	if !c.isExempt() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.advanceTransfer(d)
	}
}

// Reservation is the part of the limit that one message holds. The zero value holds nothing and
// ignores Resize. Copying a Reservation moves it, so only the copy may be used afterward. It is not
// safe for concurrent use.
type Reservation struct {
	call      *Call
	direction direction
	size      int64
	overdraft bool
}

// Release returns the reserved bytes. It may be called more than once.
func (r *Reservation) Release() {
	c := r.call
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.active {
		r.returnLocked()
	}
	*r = Reservation{}
}

func (r *Reservation) returnLocked() {
	switch c := r.call; {
	case r.overdraft:
		c.overdrawn[r.direction] = false
		c.conn.limiter.returnOverdraft(r.direction)
	case r.size > 0:
		c.held -= r.size
		c.conn.add(-r.size)
	}
}

// Resize corrects the size of a message that is already in memory. It never waits, so it exceeds
// the limit if the message has turned out larger and the overdraft is taken.
func (r *Reservation) Resize(size int64) {
	c := r.call
	if c == nil || size == r.size {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.active {
		return
	}
	switch growth := size - r.size; {
	case r.overdraft:
		if c.conn.tryTake(size, shareFor(size)) {
			r.returnLocked()
			r.overdraft = false
			c.held += size
		}
	case growth > 0 && c.conn.tryTake(growth, shareFor(size)):
		c.held += growth
	case growth > 0 && size > SmallSize && c.conn.limiter.tryOverdraft(r.direction):
		r.returnLocked()
		r.overdraft = true
		c.holdOverdraftLocked(r.direction)
	default:
		c.held += growth
		c.conn.add(growth)
	}
	r.size = size
}

// UnlessSmall returns the number of bytes to reserve for a message of a unary call. A small message
// is included in the state of its call, so it never waits.
func UnlessSmall(size int64) int64 {
	if size <= SmallSize {
		return 0
	}
	return size
}
