package h2

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"net"
	"os"
	"slices"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/credentials"
)

const (
	callsMax      = 1024    // under way on a connection
	underwayMax   = 4 << 20 // cost of calls
	incompleteMax = 1 << 20 // cost of the calls that wait for their message; grpc-go takes over beyond it
	pingsMax      = 3       // of the client after an answer
	waitingMax    = 1 << 16 // bytes of waiting frames
	// grpc-go closes idle connections, and doesn't know of the service's calls. After visitEvery it gets one.
	visitEvery = 20 * time.Second
	closeTime  = 5 * time.Second // for the last answers
)

// serverConn is a client's connection, as grpc-go sees it.
type serverConn struct {
	net.Conn
	link // to the client

	service Service
	client  credentials.AuthInfo
	methods []string
	limits  Limits

	// Of grpc-go's reading goroutine.
	greeted    bool
	configured bool // the client has sent its first SETTINGS
	buf        []byte
	unread     []byte    // part of buf, with an incomplete frame
	now        time.Time // of the last read
	visited    time.Time // when grpc-go got its last call
	requests   *decoder[*request]
	passed     *encoder    // headers for grpc-go, which misses some of the client's
	lastID     uint32      // of the client's streams
	waiting    []*Call     // with headers, but without their message, by id
	batch      []*Call     // to begin together
	unseen     int         // bytes of messages for which grpc-go doesn't give the client more window
	toServer   net.Buffers // grpc-go's next input

	streamsBound int       // at least the number of open streams
	readDeadline time.Time // see watchWaiting

	// With mu.
	closing     bool // the client was told that new calls won't be answered
	calls       map[uint32]*Call
	grpcStreams map[uint32]struct{} // open streams of grpc-go
	begunID     uint32              // the highest of the calls so far
	underway    int                 // cost of the calls that the service has not finished, even if the client has left
	done        []*Call             // to answer
	blocked     []*Call             // with a partly sent response, in the order of their turns
	grpcTurn    bool                // the next frame is grpc-go's, if it has one
	unpaid      int                 // window that grpc-go doesn't know to be used
	pings       int                 // that the client may still send, as it got answers
	responses   *decoder[[]hpack.HeaderField]
	fromServer  []byte  // frames of grpc-go that wait for window or for their turn
	partial     []byte  // the beginning of grpc-go's next frame
	opened      bool    // the client was sent the first frames
	settings    []frame // of the client, until grpc-go confirms them

	expiry     *time.Timer // runs expire; nil before the first deadline
	nextExpiry time.Time   // zero while the timer is not set
}

func newServerConn(c net.Conn, s Service, methods []string, limits Limits) *serverConn {
	x := &serverConn{
		Conn:    c,
		service: s,
		methods: methods,
		limits: Limits{
			MessageBytes: min(cmp.Or(limits.MessageBytes, RequestMax), RequestMax),
			HeaderBytes:  cmp.Or(limits.HeaderBytes, headersMax),
			Streams:      cmp.Or(limits.Streams, math.MaxInt),
		},
		buf:         make([]byte, 3*frameMax),
		passed:      newEncoder(),
		calls:       map[uint32]*Call{},
		grpcStreams: map[uint32]struct{}{},
		responses:   newDecoder(func(fields []hpack.HeaderField) []hpack.HeaderField { return fields }),
	}
	x.requests = newDecoder(x.request)
	x.init(c, waitingMax, x.answerAll)
	return x
}

// Read implements net.Conn. It returns the frames for grpc-go.
func (c *serverConn) Read(p []byte) (int, error) {
	for len(c.toServer) == 0 {
		if err := c.receive(); err != nil {
			c.end(err)
			return 0, err
		}
	}
	n, _ := c.toServer.Read(p) // EOF says that toServer is empty
	return n, nil
}

// receive reads from the client, and handles all complete frames.
func (c *serverConn) receive() error {
	have := copy(c.buf, c.unread)
	c.unread = c.buf[:have]
	c.watchWaiting()
	n, err := c.read(c.buf[have:])
	if errors.Is(err, os.ErrDeadlineExceeded) && !c.readDeadline.IsZero() {
		c.expireWaiting()
		return nil
	}
	if err != nil {
		return err
	}
	c.unread, c.now = c.buf[:have+n], time.Now()
	if !c.greeted {
		if len(c.unread) < len(http2.ClientPreface) {
			return nil
		}
		if string(c.unread[:len(http2.ClientPreface)]) != http2.ClientPreface {
			return errPreface
		}
		c.greeted, c.visited = true, c.now
		c.toServer = append(c.toServer, c.unread[:len(http2.ClientPreface)])
		c.unread = c.unread[len(http2.ClientPreface):]
	}
	for {
		f, rest, err := cut(c.unread)
		if err != nil {
			return err
		}
		if f == nil {
			c.limitWaiting()
			c.begin()
			return nil
		}
		c.unread = rest
		if err := c.handle(f); err != nil {
			return err
		}
	}
}

var errPreface = errors.New("the client does not begin with the HTTP/2 preface and SETTINGS")

// limitWaiting leaves the calls that wait for their message to grpc-go if they take too much memory.
func (c *serverConn) limitWaiting() {
	cost := 0
	for _, x := range c.waiting {
		cost += x.cost()
	}
	if cost > incompleteMax {
		c.leave(c.lastID)
	}
}

// handle handles a frame of the client.
func (c *serverConn) handle(f frame) error {
	if !c.configured && f.kind() != http2.FrameSettings {
		return errPreface
	}
	c.configured = true
	if c.requests.open != 0 && f.kind() != http2.FrameContinuation {
		return errOrder
	}
	switch f.kind() {
	case http2.FrameHeaders, http2.FrameContinuation:
		r, whole, err := c.requests.add(f)
		if whole {
			c.open(f.id(), r)
		}
		return err
	case http2.FrameData:
		if c.take(f) {
			return nil
		}
	default:
		if i := c.waits(f.id()); i >= 0 && c.adjust(i, f) {
			return nil
		} else if i < 0 && f.id() != 0 {
			if c.cancelUnbegun(f) {
				return nil
			}
			c.begin() // the frame may concern these calls
		}
		if c.control(f) {
			return nil
		}
	}
	c.leave(f.id())
	c.toServer = append(c.toServer, f)
	return nil
}

// take takes a part of a request, often the whole. It returns false if the call is for grpc-go.
func (c *serverConn) take(f frame) bool {
	i, last := c.waits(f.id()), f.has(http2.FlagDataEndStream)
	if i < 0 || f.has(http2.FlagDataPadded) {
		return false
	}
	x := c.waiting[i]
	request := append(x.Request, f.data()...) //nolint:gocritic // it may be for grpc-go
	if !c.isRequest(request, last) {
		return false
	}
	x.Request = request
	c.unseen += len(f.data())
	if last {
		x.Request = request[messagePrefix:]
		c.batch = append(c.batch, x)
		c.waiting = slices.Delete(c.waiting, i, i+1)
	}
	return true
}

// isRequest reports whether data is a small message without compression, or begins one if there is more.
func (c *serverConn) isRequest(data []byte, whole bool) bool {
	if len(data) < messagePrefix {
		return !whole
	}
	size := int(binary.BigEndian.Uint32(data[1:]))
	missing := messagePrefix + size - len(data)
	return data[0] == 0 && size <= c.limits.MessageBytes && (missing == 0 || missing > 0 && !whole)
}

// cancelUnbegun reports whether a frame cancels a call that came with the same read, and drops that call.
func (c *serverConn) cancelUnbegun(f frame) bool {
	if f.kind() != http2.FrameRSTStream || len(f.data()) != 4 {
		return false
	}
	i := slices.IndexFunc(c.batch, func(x *Call) bool { return x.answer.id == f.id() })
	if i < 0 {
		return false
	}
	c.batch[i].release()
	c.batch = slices.Delete(c.batch, i, i+1)
	return true
}

// adjust handles a frame between the headers of a call and its message. It returns false if that is for grpc-go.
func (c *serverConn) adjust(i int, f frame) bool {
	x := c.waiting[i]
	switch {
	case len(f.data()) != 4:
		return false
	case f.kind() == http2.FrameWindowUpdate && f.number() > 0:
		x.answer.window += int(f.number())
		return true
	case f.kind() == http2.FrameRSTStream:
		x.release()
		c.waiting = slices.Delete(c.waiting, i, i+1)
		return true
	}
	return false
}

// waits returns the place of a call in waiting, or -1.
func (c *serverConn) waits(id uint32) int {
	return slices.IndexFunc(c.waiting, func(x *Call) bool { return x.answer.id == id })
}

// open opens a stream.
func (c *serverConn) open(id uint32, r *request) {
	valid := id%2 == 1 && id > c.lastID
	c.lastID = max(c.lastID, id)
	if valid && !c.admit(id) {
		return
	}
	if r.method == "" || !valid || c.requests.last || c.visitDue() || len(c.waiting) == callsMax {
		c.leave(id) // grpc-go wants ids in their order
		c.pass(id, c.requests.last, r.fields)
		return
	}
	x := served.Get().(*Call)
	x.conn, x.answer.id, x.header, x.Method, x.Metadata, x.Client = c, id, r, r.method, r.metadata, c.client
	if r.timeout > 0 {
		x.deadline = c.now.Add(r.timeout)
	}
	c.waiting = append(c.waiting, x)
}

// admit refuses a new stream above the limit, which holds for grpc-go's streams and the service's together. Counting
// them needs the lock, so that is done only when the limit may have been reached.
func (c *serverConn) admit(id uint32) bool {
	if c.streamsBound < c.limits.Streams {
		c.streamsBound++
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.streamsBound = len(c.waiting) + len(c.batch) + len(c.calls) + len(c.grpcStreams)
	if c.streamsBound < c.limits.Streams {
		c.streamsBound++
		return true
	}
	for c.err == nil && len(c.out) > c.outMax {
		c.changed.Wait()
	}
	c.reject(id, http2.ErrCodeRefusedStream)
	return false
}

// reject resets a stream that the service has not seen. It runs with mu locked.
func (c *serverConn) reject(id uint32, code http2.ErrCode) {
	c.out = appendNumber(c.out, http2.FrameRSTStream, id, uint32(code))
	c.write()
}

// visitDue reports whether the next call goes to grpc-go, so that it doesn't close the connection as idle.
func (c *serverConn) visitDue() bool {
	if c.now.Sub(c.visited) <= visitEvery {
		return false
	}
	_, ordered := c.service.(Ordered)
	return !ordered
}

// pass opens a stream at grpc-go.
func (c *serverConn) pass(id uint32, last bool, fields []hpack.HeaderField) {
	c.mu.Lock()
	c.grpcStreams[id] = struct{}{}
	c.mu.Unlock()
	c.visited = c.now
	c.toServer = append(c.toServer, appendHeaders(nil, id, last, c.passed.encode("", fields)))
}

// leave leaves the waiting calls up to an id to grpc-go.
func (c *serverConn) leave(id uint32) {
	for len(c.waiting) > 0 && c.waiting[0].answer.id <= id {
		x := c.waiting[0]
		fields := x.header.fields
		if !x.deadline.IsZero() {
			// grpc-go counts the timeout from now.
			if left := x.deadline.Sub(c.now); x.header.timeout-left > expiryInterval {
				fields = x.header.withTimeout(left)
			}
		}
		c.pass(x.answer.id, false, fields)
		if x.answer.window > 0 {
			c.toServer = append(c.toServer, appendNumber(nil, http2.FrameWindowUpdate, x.answer.id, uint32(x.answer.window)))
		}
		if n := len(x.Request); n > 0 {
			c.toServer = append(c.toServer, append(appendPrefix(nil, http2.FrameData, 0, x.answer.id, n), x.Request...))
			c.unseen -= n
		}
		x.release()
		c.waiting = slices.Delete(c.waiting, 0, 1)
	}
}

// begin begins the calls that came together, once the client takes its answers.
func (c *serverConn) begin() {
	if len(c.batch) == 0 && c.unseen <= windowFirst/2 {
		return
	}
	c.mu.Lock()
	c.register()
	for c.err == nil && (len(c.out) > c.outMax || c.underway > underwayMax) {
		c.changed.Wait()
	}
	if c.unseen > windowFirst/2 {
		c.out = appendNumber(c.out, http2.FrameWindowUpdate, 0, uint32(c.unseen))
		c.unseen = 0
		c.write()
	}
	var now time.Time
	if !c.nextExpiry.IsZero() {
		now = time.Now()
	}
	taken := c.batch[:0]
	for _, x := range c.batch {
		if !x.ended && x.expired(now) {
			c.timeOut(x)
		}
		if x.ended || c.err != nil {
			c.forget(x)
			x.release()
			continue
		}
		c.underway += x.cost()
		taken = append(taken, x)
	}
	c.mu.Unlock()
	if len(taken) > 0 {
		c.service.Begin(taken)
	}
	c.batch = c.batch[:0]
}

// register adds the batch to the open calls, so that they expire on time even if they have to wait before they begin.
// It runs with mu locked.
func (c *serverConn) register() {
	var deadline time.Time
	for _, x := range c.batch {
		id := x.answer.id
		if len(c.calls) >= callsMax || c.closing {
			c.reject(id, http2.ErrCodeRefusedStream)
			x.ended = true
			continue
		}
		c.calls[id] = x
		c.begunID = max(c.begunID, id)
		deadline = earlier(deadline, x.deadline)
	}
	c.watch(deadline)
}

// control handles a frame that has no headers or data. It returns false if the frame is for grpc-go.
func (c *serverConn) control(f frame) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	x := c.calls[f.id()]
	switch kind, n := f.kind(), len(f.data()); {
	case kind == http2.FrameRSTStream && x != nil:
		c.abort(x)
		c.changed.Broadcast() // Close may wait for it
		return true
	case kind == http2.FrameRSTStream:
		delete(c.grpcStreams, f.id())
	case kind == http2.FramePing && !f.has(http2.FlagPingAck) && n == 8 && c.pings > 0:
		// grpc-go allows few pings without an answer, and doesn't know of ours.
		c.pings--
		c.pong(f)
		c.write()
		return true
	case kind == http2.FrameWindowUpdate && n == 4 && f.number() > 0:
		return c.widen(f, x)
	case kind == http2.FrameSettings && !f.has(http2.FlagSettingsAck):
		c.settings = append(c.settings, slices.Clone(f))
	}
	return false
}

// widen handles a WINDOW_UPDATE, for a call x or nil.
func (c *serverConn) widen(f frame, x *Call) bool {
	if len(c.blocked)+len(c.fromServer) > 0 {
		defer c.write()
	}
	more := int(f.number())
	if x != nil {
		x.answer.window += more
		return true
	}
	if f.id() != 0 {
		return false
	}
	c.window += more
	paid := min(more, c.unpaid)
	c.unpaid -= paid
	f.setNumber(uint32(more - paid))
	return more == paid
}

// end stops all writing.
func (c *serverConn) end(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.err = err
	}
	if c.expiry != nil {
		c.expiry.Stop()
	}
	for _, x := range c.calls {
		c.forget(x)
	}
	for _, x := range slices.Concat(c.done, c.blocked) {
		x.release()
	}
	c.done = nil
	c.blocked = nil
	c.changed.Broadcast()
}

// Close implements net.Conn. It returns at once; the connection closes after the answers to the service's
// calls and grpc-go's frames, and then Read fails.
func (c *serverConn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closing = true
	go func() {
		late := time.AfterFunc(closeTime, func() { c.end(net.ErrClosed) })
		c.mu.Lock()
		for c.err == nil && (len(c.calls)+len(c.fromServer) > 0 || c.writing) {
			c.changed.Wait()
		}
		c.mu.Unlock()
		late.Stop()
		c.end(net.ErrClosed)
		_ = c.Conn.Close() // it may be closed
	}()
	return nil
}
