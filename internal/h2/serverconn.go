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
	maxCalls         = 1024    // under way on a connection
	maxInFlightBytes = 4 << 20 // cost of calls
	maxWaitingBytes  = 1 << 20 // cost of the calls that wait for their message; grpc-go takes over beyond it
	pingsPerResponse = 3       // of the client after an answer
	maxServerBuffer  = 1 << 16 // bytes of waiting frames
	// grpc-go closes idle connections, and doesn't know of the service's calls. After keepaliveCallInterval it gets one.
	keepaliveCallInterval = 20 * time.Second
	closeTimeout          = 5 * time.Second // for the last answers
)

// serverConn is a client's connection, as grpc-go sees it.
type serverConn struct {
	net.Conn
	frameWriter // to the client

	service Service
	client  credentials.AuthInfo
	methods []string
	limits  Limits

	// Of grpc-go's reading goroutine.
	gotPreface      bool
	gotSettings     bool // the client has sent its first SETTINGS
	buf             []byte
	unread          []byte    // part of buf, with an incomplete frame
	now             time.Time // of the last read
	lastDelegated   time.Time // when grpc-go got its last call
	requests        *hpackDecoder[*requestHeader]
	delegateEncoder *hpackEncoder // headers for grpc-go, which misses some of the client's
	lastStreamID    uint32        // of the client's streams
	waiting         []*Call       // with headers, but without their message, by id
	batch           []*Call       // to begin together
	recvWindowDebt  int           // bytes of messages for which grpc-go doesn't give the client more window
	toGRPC          net.Buffers   // grpc-go's next input

	openStreamsBound int       // at least the number of open streams
	readDeadline     time.Time // see updateReadDeadline

	// With mu.
	closing         bool // the client was told that new calls won't be answered
	calls           map[uint32]*Call
	grpcStreams     map[uint32]struct{} // open streams of grpc-go
	lastBegunID     uint32              // the highest of the calls so far
	inFlightBytes   int                 // cost of the calls that the service has not finished, even if the client has left
	finished        []*Call             // to answer
	blocked         []*Call             // with a partly sent response, in the order of their turns
	grpcNext        bool                // the next frame is grpc-go's, if it has one
	sendWindowDebt  int                 // window that grpc-go doesn't know to be used
	pingAllowance   int                 // that the client may still send, as it got answers
	responses       *hpackDecoder[[]hpack.HeaderField]
	fromGRPC        []byte  // frames of grpc-go that wait for window or for their turn
	partial         []byte  // the beginning of grpc-go's next frame
	sentPreface     bool    // the client was sent the first frames
	unackedSettings []frame // of the client, until grpc-go confirms them

	expiryTimer *time.Timer // runs expire; nil before the first deadline
	nextExpiry  time.Time   // zero while the timer is not set
}

func newServerConn(c net.Conn, s Service, methods []string, limits Limits) *serverConn {
	x := &serverConn{
		Conn:    c,
		service: s,
		methods: methods,
		limits: Limits{
			MaxRecvMsgSize:       min(cmp.Or(limits.MaxRecvMsgSize, MaxRequestSize), MaxRequestSize),
			MaxHeaderListSize:    cmp.Or(limits.MaxHeaderListSize, maxHeaderListSize),
			MaxConcurrentStreams: cmp.Or(limits.MaxConcurrentStreams, math.MaxInt),
		},
		buf:             make([]byte, 3*maxFrameSize),
		delegateEncoder: newHPACKEncoder(),
		calls:           map[uint32]*Call{},
		grpcStreams:     map[uint32]struct{}{},
		responses:       newHPACKDecoder(func(fields []hpack.HeaderField) []hpack.HeaderField { return fields }),
	}
	x.requests = newHPACKDecoder(x.parseRequest)
	x.init(c, maxServerBuffer, x.fillOutput)
	return x
}

// Read implements net.Conn. It returns the frames for grpc-go.
func (c *serverConn) Read(p []byte) (int, error) {
	for len(c.toGRPC) == 0 {
		if err := c.receive(); err != nil {
			c.shutdown(err)
			return 0, err
		}
	}
	n, _ := c.toGRPC.Read(p) // EOF says that toGRPC is empty
	return n, nil
}

// receive reads from the client, and handles all complete frames.
func (c *serverConn) receive() error {
	have := copy(c.buf, c.unread)
	c.unread = c.buf[:have]
	c.updateReadDeadline()
	n, err := c.read(c.buf[have:])
	if errors.Is(err, os.ErrDeadlineExceeded) && !c.readDeadline.IsZero() {
		c.expireWaiting()
		return nil
	}
	if err != nil {
		return err
	}
	c.unread, c.now = c.buf[:have+n], time.Now()
	if !c.gotPreface {
		if len(c.unread) < len(http2.ClientPreface) {
			return nil
		}
		if string(c.unread[:len(http2.ClientPreface)]) != http2.ClientPreface {
			return errPreface
		}
		c.gotPreface, c.lastDelegated = true, c.now
		c.toGRPC = append(c.toGRPC, c.unread[:len(http2.ClientPreface)])
		c.unread = c.unread[len(http2.ClientPreface):]
	}
	for {
		f, rest, err := nextFrame(c.unread)
		if err != nil {
			return err
		}
		if f == nil {
			c.limitWaiting()
			c.beginBatch()
			return nil
		}
		c.unread = rest
		if err := c.handleFrame(f); err != nil {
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
	if cost > maxWaitingBytes {
		c.delegateWaiting(c.lastStreamID)
	}
}

// handleFrame handles a frame of the client.
func (c *serverConn) handleFrame(f frame) error {
	if !c.gotSettings && f.kind() != http2.FrameSettings {
		return errPreface
	}
	c.gotSettings = true
	if c.requests.openStream != 0 && f.kind() != http2.FrameContinuation {
		return errHeaderOrder
	}
	switch f.kind() {
	case http2.FrameHeaders, http2.FrameContinuation:
		r, complete, err := c.requests.add(f)
		if complete {
			c.onHeaders(f.streamID(), r)
		}
		return err
	case http2.FrameData:
		if c.onData(f) {
			return nil
		}
	default:
		if i := c.waitingIndex(f.streamID()); i >= 0 && c.onWaitingStreamFrame(i, f) {
			return nil
		} else if i < 0 && f.streamID() != 0 {
			if c.cancelBatched(f) {
				return nil
			}
			c.beginBatch() // the frame may concern these calls
		}
		if c.onControlFrame(f) {
			return nil
		}
	}
	c.delegateWaiting(f.streamID())
	c.toGRPC = append(c.toGRPC, f)
	return nil
}

// onData takes a part of a request, often the whole. It returns false if the call is for grpc-go.
func (c *serverConn) onData(f frame) bool {
	i, last := c.waitingIndex(f.streamID()), f.has(http2.FlagDataEndStream)
	if i < 0 || f.has(http2.FlagDataPadded) {
		return false
	}
	x := c.waiting[i]
	request := append(x.Request, f.payload()...) //nolint:gocritic // it may be for grpc-go
	if !c.isFastPathMessage(request, last) {
		return false
	}
	x.Request = request
	c.recvWindowDebt += len(f.payload())
	if last {
		x.Request = request[messageHeaderSize:]
		c.batch = append(c.batch, x)
		c.waiting = slices.Delete(c.waiting, i, i+1)
	}
	return true
}

// isFastPathMessage reports whether data is a small message without compression, or begins one if there is more.
func (c *serverConn) isFastPathMessage(data []byte, complete bool) bool {
	if len(data) < messageHeaderSize {
		return !complete
	}
	size := int(binary.BigEndian.Uint32(data[1:]))
	missing := messageHeaderSize + size - len(data)
	return data[0] == 0 && size <= c.limits.MaxRecvMsgSize && (missing == 0 || missing > 0 && !complete)
}

// cancelBatched reports whether a frame cancels a call that came with the same read, and drops that call.
func (c *serverConn) cancelBatched(f frame) bool {
	if f.kind() != http2.FrameRSTStream || len(f.payload()) != 4 {
		return false
	}
	i := slices.IndexFunc(c.batch, func(x *Call) bool { return x.response.id == f.streamID() })
	if i < 0 {
		return false
	}
	c.batch[i].release()
	c.batch = slices.Delete(c.batch, i, i+1)
	return true
}

// onWaitingStreamFrame handles a frame between the headers of a call and its message. It returns false if that is for grpc-go.
func (c *serverConn) onWaitingStreamFrame(i int, f frame) bool {
	x := c.waiting[i]
	switch {
	case len(f.payload()) != 4:
		return false
	case f.kind() == http2.FrameWindowUpdate && f.uint31() > 0:
		x.response.window += int(f.uint31())
		return true
	case f.kind() == http2.FrameRSTStream:
		x.release()
		c.waiting = slices.Delete(c.waiting, i, i+1)
		return true
	}
	return false
}

// waitingIndex returns the place of a call in waiting, or -1.
func (c *serverConn) waitingIndex(id uint32) int {
	return slices.IndexFunc(c.waiting, func(x *Call) bool { return x.response.id == id })
}

// onHeaders opens a stream.
func (c *serverConn) onHeaders(id uint32, r *requestHeader) {
	valid := id%2 == 1 && id > c.lastStreamID
	c.lastStreamID = max(c.lastStreamID, id)
	if valid && !c.admit(id) {
		return
	}
	if r.method == "" || !valid || c.requests.endStream || c.keepaliveCallDue() || len(c.waiting) == maxCalls {
		c.delegateWaiting(id) // grpc-go wants ids in their order
		c.delegateStream(id, c.requests.endStream, r.fields)
		return
	}
	x := serverCallPool.Get().(*Call)
	x.conn, x.response.id, x.header, x.Method, x.Metadata, x.Client = c, id, r, r.method, r.metadata, c.client
	if r.timeout > 0 {
		x.deadline = c.now.Add(r.timeout)
	}
	c.waiting = append(c.waiting, x)
}

// admit refuses a new stream above the limit, which holds for grpc-go's streams and the service's together. Counting
// them needs the lock, so that is done only when the limit may have been reached.
func (c *serverConn) admit(id uint32) bool {
	if c.openStreamsBound < c.limits.MaxConcurrentStreams {
		c.openStreamsBound++
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.openStreamsBound = len(c.waiting) + len(c.batch) + len(c.calls) + len(c.grpcStreams)
	if c.openStreamsBound < c.limits.MaxConcurrentStreams {
		c.openStreamsBound++
		return true
	}
	for c.err == nil && len(c.out) > c.maxOut {
		c.changed.Wait()
	}
	c.resetStream(id, http2.ErrCodeRefusedStream)
	return false
}

// resetStream resets a stream that the service has not seen. It runs with mu locked.
func (c *serverConn) resetStream(id uint32, code http2.ErrCode) {
	c.out = appendUint32Frame(c.out, http2.FrameRSTStream, id, uint32(code))
	c.flushAsync()
}

// keepaliveCallDue reports whether the next call goes to grpc-go, so that it doesn't close the connection as idle.
func (c *serverConn) keepaliveCallDue() bool {
	if c.now.Sub(c.lastDelegated) <= keepaliveCallInterval {
		return false
	}
	_, ordered := c.service.(Ordered)
	return !ordered
}

// delegateStream opens a stream at grpc-go.
func (c *serverConn) delegateStream(id uint32, last bool, fields []hpack.HeaderField) {
	c.mu.Lock()
	c.grpcStreams[id] = struct{}{}
	c.mu.Unlock()
	c.lastDelegated = c.now
	c.toGRPC = append(c.toGRPC, appendHeaders(nil, id, last, c.delegateEncoder.encode("", fields)))
}

// delegateWaiting leaves the waiting calls up to an id to grpc-go.
func (c *serverConn) delegateWaiting(id uint32) {
	for len(c.waiting) > 0 && c.waiting[0].response.id <= id {
		x := c.waiting[0]
		fields := x.header.fields
		if !x.deadline.IsZero() {
			// grpc-go counts the timeout from now.
			if left := x.deadline.Sub(c.now); x.header.timeout-left > expiryInterval {
				fields = x.header.withTimeout(left)
			}
		}
		c.delegateStream(x.response.id, false, fields)
		if x.response.window > 0 {
			c.toGRPC = append(c.toGRPC, appendUint32Frame(nil, http2.FrameWindowUpdate, x.response.id, uint32(x.response.window)))
		}
		if n := len(x.Request); n > 0 {
			c.toGRPC = append(c.toGRPC, append(appendFrameHeader(nil, http2.FrameData, 0, x.response.id, n), x.Request...))
			c.recvWindowDebt -= n
		}
		x.release()
		c.waiting = slices.Delete(c.waiting, 0, 1)
	}
}

// beginBatch begins the calls that came together, once the client takes its answers.
func (c *serverConn) beginBatch() {
	if len(c.batch) == 0 && c.recvWindowDebt <= initialWindowSize/2 {
		return
	}
	c.mu.Lock()
	c.registerBatch()
	for c.err == nil && (len(c.out) > c.maxOut || c.inFlightBytes > maxInFlightBytes) {
		c.changed.Wait()
	}
	if c.recvWindowDebt > initialWindowSize/2 {
		c.out = appendUint32Frame(c.out, http2.FrameWindowUpdate, 0, uint32(c.recvWindowDebt))
		c.recvWindowDebt = 0
		c.flushAsync()
	}
	var now time.Time
	if !c.nextExpiry.IsZero() {
		now = time.Now()
	}
	taken := c.batch[:0]
	for _, x := range c.batch {
		if !x.closed && x.expired(now) {
			c.timeOut(x)
		}
		if x.closed || c.err != nil {
			c.closeStream(x)
			x.release()
			continue
		}
		c.inFlightBytes += x.cost()
		taken = append(taken, x)
	}
	c.mu.Unlock()
	if len(taken) > 0 {
		c.service.Begin(taken)
	}
	c.batch = c.batch[:0]
}

// registerBatch adds the batch to the open calls, so that they expire on time even if they have to wait before they begin.
// It runs with mu locked.
func (c *serverConn) registerBatch() {
	var deadline time.Time
	for _, x := range c.batch {
		id := x.response.id
		if len(c.calls) >= maxCalls || c.closing {
			c.resetStream(id, http2.ErrCodeRefusedStream)
			x.closed = true
			continue
		}
		c.calls[id] = x
		c.lastBegunID = max(c.lastBegunID, id)
		deadline = earlier(deadline, x.deadline)
	}
	c.scheduleExpiry(deadline)
}

// onControlFrame handles a frame that has no headers or data. It returns false if the frame is for grpc-go.
func (c *serverConn) onControlFrame(f frame) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	x := c.calls[f.streamID()]
	switch kind, n := f.kind(), len(f.payload()); {
	case kind == http2.FrameRSTStream && x != nil:
		c.abort(x)
		c.changed.Broadcast() // Close may wait for it
		return true
	case kind == http2.FrameRSTStream:
		delete(c.grpcStreams, f.streamID())
	case kind == http2.FramePing && !f.has(http2.FlagPingAck) && n == 8 && c.pingAllowance > 0:
		// grpc-go allows few pings without an answer, and doesn't know of ours.
		c.pingAllowance--
		c.appendPingAck(f)
		c.flushAsync()
		return true
	case kind == http2.FrameWindowUpdate && n == 4 && f.uint31() > 0:
		return c.onWindowUpdate(f, x)
	case kind == http2.FrameSettings && !f.has(http2.FlagSettingsAck):
		c.unackedSettings = append(c.unackedSettings, slices.Clone(f))
	}
	return false
}

// onWindowUpdate handles a WINDOW_UPDATE, for a call x or nil.
func (c *serverConn) onWindowUpdate(f frame, x *Call) bool {
	if len(c.blocked)+len(c.fromGRPC) > 0 {
		defer c.flushAsync()
	}
	more := int(f.uint31())
	if x != nil {
		x.response.window += more
		return true
	}
	if f.streamID() != 0 {
		return false
	}
	c.connWindow += more
	paid := min(more, c.sendWindowDebt)
	c.sendWindowDebt -= paid
	f.setUint31(uint32(more - paid))
	return more == paid
}

// shutdown stops all writing.
func (c *serverConn) shutdown(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.err = err
	}
	if c.expiryTimer != nil {
		c.expiryTimer.Stop()
	}
	for _, x := range c.calls {
		c.closeStream(x)
	}
	for _, x := range slices.Concat(c.finished, c.blocked) {
		x.release()
	}
	c.finished = nil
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
		late := time.AfterFunc(closeTimeout, func() { c.shutdown(net.ErrClosed) })
		c.mu.Lock()
		for c.err == nil && (len(c.calls)+len(c.fromGRPC) > 0 || c.writing) {
			c.changed.Wait()
		}
		c.mu.Unlock()
		late.Stop()
		c.shutdown(net.ErrClosed)
		_ = c.Conn.Close() // it may be closed
	}()
	return nil
}
