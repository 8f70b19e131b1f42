package h2

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/credentials"
)

// Per-connection limits. They bound the memory that a client can make the server use.
const (
	maxCalls         = 1024    // calls in flight in the inline server
	maxInFlightBytes = 4 << 20 // total cost of the calls that the service has not finished; not if Limited
	maxWaitingBytes  = 1 << 20 // total cost of incomplete calls; beyond it they are delegated to grpc-go
	maxServerBuffer  = 1 << 16 // bytes of frames that are waiting to be written
	pingsPerResponse = 3       // pings that the client may send after each response
)

const (
	// keepaliveCallInterval is how often one call is delegated to grpc-go. grpc-go doesn't see the
	// inline calls, and would otherwise close a busy connection as idle.
	keepaliveCallInterval = 20 * time.Second
	// closeTimeout is how long Close waits for the remaining responses to be sent.
	closeTimeout = 5 * time.Second
)

// serverConn is a client's connection as grpc-go sees it. Read handles the frames of the inline
// server itself and returns only the others. Write merges grpc-go's frames with those of the inline
// server.
//
// An inline call moves through waiting (the headers have arrived), batch (the request is
// complete), calls (the service has it), finished, and blocked (flow control holds up its response).
type serverConn struct {
	net.Conn
	frameWriter

	service    Service
	limited    Limited // service, or nil if it admits all calls
	client     credentials.AuthInfo
	remoteAddr net.Addr // cached, because a wrapped connection may allocate it
	methods    []string
	limits     Limits

	// These fields are guarded by readMu, which Read holds.
	readMu           sync.Mutex
	gotPreface       bool
	gotSettings      bool
	buf              []byte
	bulkBuf          *[]byte   // pooled; takes the place of buf while a large message is arriving
	delegatedBytes   int       // bytes of the last read that went to grpc-go
	unread           []byte    // the part of the buffer that holds an incomplete frame
	now              time.Time // when the last read returned
	lastDelegated    time.Time // when grpc-go last received a call
	requests         *hpackDecoder[*requestHeader]
	delegateEncoder  *hpackEncoder       // re-encodes headers for grpc-go, which sees only some header blocks
	lastStreamID     uint32              // the highest stream ID that the client has used
	waiting          []*Call             // calls whose request message is incomplete, ordered by stream ID
	batch            []*Call             // complete calls for the next Service.Begin
	recvWindowDebt   int                 // bytes received by the inline server that no WINDOW_UPDATE has covered yet
	toGRPC           net.Buffers         // frames for grpc-go to read
	openStreamsBound int                 // an upper bound on the number of open streams
	rejection        []hpack.HeaderField // the status of a call that was not admitted; nil before the first
	readDeadline     time.Time           // see updateReadDeadline

	// These fields are guarded by mu.
	closing         bool                // the connection is shutting down, so new streams are rejected
	calls           map[uint32]*Call    // open streams of the inline server
	grpcStreams     map[uint32]struct{} // open streams of grpc-go
	lastBegunID     uint32              // the highest stream ID that was added to calls
	inFlightBytes   int                 // cost of the calls that the service has not finished, even if canceled
	finished        []*Call             // calls that are ready for Service.Respond
	blocked         []*Call             // calls with a partly sent response, in round-robin order
	grpcNext        bool                // grpc-go sends the next frame, if it has one
	sendWindowDebt  int                 // send window that the inline server has used without grpc-go's knowledge
	pingAllowance   int                 // pings that the inline server still acknowledges itself
	responses       *hpackDecoder[[]hpack.HeaderField]
	fromGRPC        []byte      // frames of grpc-go that are waiting to be scheduled
	partial         []byte      // the start of a frame that grpc-go has not finished writing
	sentPreface     bool        // the server's first frames have been written
	unackedSettings []frame     // the client's SETTINGS that grpc-go has not acknowledged yet
	expiryTimer     *time.Timer // runs expire; nil before the first deadline
	nextExpiry      time.Time   // zero while expiryTimer is not set
}

func newServerConn(conn net.Conn, s Service, methods []string, limits Limits) *serverConn {
	c := &serverConn{
		Conn:    conn,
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
	c.limited, _ = s.(Limited)
	c.requests = newHPACKDecoder(c.parseRequest)
	c.init(conn, maxServerBuffer, c.fillOutput)
	c.writeDirect = c.writeTail
	return c
}

// Read implements net.Conn. It handles the frames of the inline server and returns the others,
// which are meant for grpc-go.
func (c *serverConn) Read(p []byte) (int, error) {
	c.readMu.Lock()
	defer c.readMu.Unlock()
	for len(c.toGRPC) == 0 {
		if err := c.receive(); err != nil {
			c.shutdown(err)
			c.releaseUnbegun()
			return 0, err
		}
	}
	n, _ := c.toGRPC.Read(p) // EOF only means that toGRPC is drained
	return n, nil
}

// releaseUnbegun releases the calls that will never be passed to the service because the connection
// has failed. It requires c.readMu.
func (c *serverConn) releaseUnbegun() {
	for _, call := range slices.Concat(c.waiting, c.batch) {
		call.release()
	}
	c.waiting = nil
	c.batch = nil
}

// receive reads from the client once and handles all complete frames.
func (c *serverConn) receive() error {
	c.updateReadDeadline()
	err := c.readMore()
	if errors.Is(err, os.ErrDeadlineExceeded) && !c.readDeadline.IsZero() {
		c.expireWaiting()
		return nil
	}
	if err != nil {
		return err
	}
	c.now = time.Now()
	if !c.gotPreface {
		if len(c.unread) < len(http2.ClientPreface) {
			return nil
		}
		if string(c.unread[:len(http2.ClientPreface)]) != http2.ClientPreface {
			return errPreface
		}
		c.gotPreface = true
		c.lastDelegated = c.now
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

var errPreface = errors.New("the client did not send the HTTP/2 connection preface and SETTINGS")

// limitWaiting delegates the incomplete calls to grpc-go if they use too much memory.
func (c *serverConn) limitWaiting() {
	cost := 0
	for _, call := range c.waiting {
		cost += call.cost()
	}
	if cost > maxWaitingBytes {
		c.delegateWaiting(c.lastStreamID)
	}
}

// handleFrame handles a frame from the client, or queues it for grpc-go.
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
		i := c.waitingIndex(f.streamID())
		if i >= 0 && c.onWaitingStreamFrame(i, f) {
			return nil
		}
		if i < 0 && f.streamID() != 0 {
			if c.cancelBatched(f) {
				return nil
			}
			c.beginBatch() // the frame may refer to a call in the batch
		}
		if c.onControlFrame(f) {
			return nil
		}
	}
	c.delegateWaiting(f.streamID())
	c.toGRPC = append(c.toGRPC, f)
	c.delegatedBytes += len(f)
	return nil
}

// onData handles a DATA frame, which usually holds an entire request. It returns false if the frame
// must go to grpc-go.
func (c *serverConn) onData(f frame) bool {
	i := c.waitingIndex(f.streamID())
	last := f.has(http2.FlagDataEndStream)
	if i < 0 || f.has(http2.FlagDataPadded) {
		return false
	}
	call := c.waiting[i]
	request := append(call.Request, f.payload()...) //nolint:gocritic // grpc-go may yet take over
	if !c.isInlineMessage(request, last) {
		return false
	}
	call.Request = request
	c.recvWindowDebt += len(f.payload())
	if last {
		call.Request = request[messageHeaderSize:]
		c.batch = append(c.batch, call)
		c.waiting = slices.Delete(c.waiting, i, i+1)
	}
	return true
}

// isInlineMessage reports whether data is a single, small, uncompressed message or, if complete
// is false, the start of one.
func (c *serverConn) isInlineMessage(data []byte, complete bool) bool {
	if len(data) < messageHeaderSize {
		return !complete
	}
	size := int(binary.BigEndian.Uint32(data[1:]))
	missing := messageHeaderSize + size - len(data)
	compressed := data[0] != 0
	lengthMatches := missing == 0 || missing > 0 && !complete
	return !compressed && size <= c.limits.MaxRecvMsgSize && lengthMatches
}

// cancelBatched handles a RST_STREAM for a call that arrived in the same read, by dropping the call
// before the service sees it. It reports whether f was such a frame.
func (c *serverConn) cancelBatched(f frame) bool {
	if f.kind() != http2.FrameRSTStream || len(f.payload()) != 4 {
		return false
	}
	i := slices.IndexFunc(c.batch, func(call *Call) bool { return call.response.id == f.streamID() })
	if i < 0 {
		return false
	}
	c.batch[i].release()
	c.batch = slices.Delete(c.batch, i, i+1)
	return true
}

// onWaitingStreamFrame handles a frame that arrives between the headers of c.waiting[i] and its
// message. It returns false if the frame must go to grpc-go.
func (c *serverConn) onWaitingStreamFrame(i int, f frame) bool {
	call := c.waiting[i]
	switch {
	case len(f.payload()) != 4:
		return false
	case f.kind() == http2.FrameWindowUpdate && f.uint31() > 0:
		call.response.window += int(f.uint31())
		return true
	case f.kind() == http2.FrameRSTStream:
		call.release()
		c.waiting = slices.Delete(c.waiting, i, i+1)
		return true
	}
	return false
}

// waitingIndex returns the index in c.waiting of the call with the given stream ID, or -1.
func (c *serverConn) waitingIndex(id uint32) int {
	return slices.IndexFunc(c.waiting, func(call *Call) bool { return call.response.id == id })
}

// onHeaders opens a stream, either in the inline server or in grpc-go.
func (c *serverConn) onHeaders(id uint32, r *requestHeader) {
	valid := id%2 == 1 && id > c.lastStreamID
	c.lastStreamID = max(c.lastStreamID, id)
	if valid && !c.admit(id) {
		return
	}
	eligible := valid && r.method != "" && !c.requests.endStream
	if !eligible || c.keepaliveCallDue() || len(c.waiting) == maxCalls {
		c.delegateWaiting(id) // stream IDs must reach grpc-go in increasing order
		c.delegateStream(id, c.requests.endStream, r.fields)
		return
	}
	call := serverCallPool.Get().(*Call)
	call.conn = c
	call.response.id = id
	call.header = r
	call.Method = r.method
	call.Metadata = r.metadata
	if r.timeout > 0 {
		call.deadline = c.now.Add(r.timeout)
	}
	if c.limited != nil && !c.limited.Admit(call, r.size) {
		call.release()
		c.reject(id, r.format)
		return
	}
	c.waiting = append(c.waiting, call)
}

// reject responds to a call that the service has not admitted. HPACK reduces all but the first of
// these responses to a few bytes.
func (c *serverConn) reject(id uint32, format *contentFormat) {
	if c.rejection == nil {
		c.rejection = statusFields(c.limited.Rejection(), false)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.err == nil && len(c.out) > c.maxOut {
		c.changed.Wait()
	}
	block := c.headerEncoder.encode("rejection "+format.contentType, slices.Concat(format.headers, c.rejection))
	c.out = appendHeaders(c.out, id, true, block)
	c.pingAllowance = pingsPerResponse
	c.resetStream(id, http2.ErrCodeNo) // the client need not send its request
}

// admit reports whether a new stream is within the limit on concurrent streams, and resets it if
// not. The limit covers the streams of grpc-go and of the inline server together. Counting them
// requires the lock, so admit counts only when the limit may have been reached.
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

// resetStream resets a stream that the service has not seen. It requires c.mu.
func (c *serverConn) resetStream(id uint32, code http2.ErrCode) {
	c.out = appendUint32Frame(c.out, http2.FrameRSTStream, id, uint32(code))
	c.flushAsync()
}

// keepaliveCallDue reports whether the next call must be delegated to grpc-go, so that grpc-go
// doesn't close the connection as idle.
func (c *serverConn) keepaliveCallDue() bool {
	return c.now.Sub(c.lastDelegated) > keepaliveCallInterval
}

// delegateStream opens a stream in grpc-go by passing it the request headers.
func (c *serverConn) delegateStream(id uint32, last bool, fields []hpack.HeaderField) {
	c.mu.Lock()
	c.grpcStreams[id] = struct{}{}
	c.mu.Unlock()
	c.lastDelegated = c.now
	c.toGRPC = append(c.toGRPC, appendHeaders(nil, id, last, c.delegateEncoder.encode("", fields)))
}

// delegateWaiting hands the incomplete calls with stream IDs up to id over to grpc-go, replaying
// the frames that have arrived for them.
func (c *serverConn) delegateWaiting(id uint32) {
	for len(c.waiting) > 0 && c.waiting[0].response.id <= id {
		call := c.waiting[0]
		fields := call.header.fields
		if !call.deadline.IsZero() {
			// grpc-go starts the timeout when it sees the headers, so subtract the time spent waiting.
			if left := call.deadline.Sub(c.now); call.header.timeout-left > expiryInterval {
				fields = call.header.withTimeout(left)
			}
		}
		c.delegateStream(call.response.id, false, fields)
		if call.response.window > 0 {
			update := appendUint32Frame(nil, http2.FrameWindowUpdate, call.response.id, uint32(call.response.window))
			c.toGRPC = append(c.toGRPC, update)
		}
		if n := len(call.Request); n > 0 {
			header := appendFrameHeader(nil, http2.FrameData, 0, call.response.id, n)
			c.toGRPC = append(c.toGRPC, append(header, call.Request...))
			c.recvWindowDebt -= n
		}
		call.release()
		c.waiting = slices.Delete(c.waiting, 0, 1)
	}
}

// beginBatch passes the batch to the service, and returns receive window to the client. It applies
// backpressure: it blocks, which stops reading, while the client is not reading its responses or
// the service has too much work in flight.
func (c *serverConn) beginBatch() {
	if len(c.batch) == 0 && c.recvWindowDebt <= initialWindowSize/2 {
		return
	}
	c.mu.Lock()
	c.registerBatch()
	for c.err == nil && (len(c.out) > c.maxOut || c.limited == nil && c.inFlightBytes > maxInFlightBytes) {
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
	admitted := c.batch[:0]
	for _, call := range c.batch {
		if !call.closed && call.expired(now) {
			c.timeOut(call)
		}
		if call.closed || c.err != nil {
			c.closeStream(call)
			call.release()
			continue
		}
		c.inFlightBytes += call.cost()
		admitted = append(admitted, call)
	}
	c.mu.Unlock()
	if len(admitted) > 0 {
		c.service.Begin(admitted)
	}
	c.batch = c.batch[:0]
}

// registerBatch adds the batch to the open calls, so that they expire on time even if backpressure
// delays them. It requires c.mu.
func (c *serverConn) registerBatch() {
	var deadline time.Time
	for _, call := range c.batch {
		id := call.response.id
		if len(c.calls) >= maxCalls || c.closing {
			c.resetStream(id, http2.ErrCodeRefusedStream)
			call.closed = true
			continue
		}
		c.calls[id] = call
		c.lastBegunID = max(c.lastBegunID, id)
		deadline = earlier(deadline, call.deadline)
	}
	c.scheduleExpiry(deadline)
}

// onControlFrame handles a frame other than HEADERS, CONTINUATION and DATA. It returns false if the
// frame must go to grpc-go.
func (c *serverConn) onControlFrame(f frame) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	call := c.calls[f.streamID()]
	switch kind, n := f.kind(), len(f.payload()); {
	case kind == http2.FrameRSTStream && call != nil:
		c.abort(call)
		c.changed.Broadcast() // Close may be waiting for this call
		return true
	case kind == http2.FrameRSTStream:
		delete(c.grpcStreams, f.streamID())
	case kind == http2.FramePing && !f.has(http2.FlagPingAck) && n == 8 && c.pingAllowance > 0:
		// grpc-go's keepalive policy allows few pings between two responses, and it doesn't see the
		// responses of the inline server. So the inline server acknowledges these pings itself.
		c.pingAllowance--
		c.appendPingAck(f)
		c.flushAsync()
		return true
	case kind == http2.FrameWindowUpdate && n == 4 && f.uint31() > 0:
		return c.onWindowUpdate(f, call)
	case kind == http2.FrameSettings && !f.has(http2.FlagSettingsAck):
		c.unackedSettings = append(c.unackedSettings, slices.Clone(f))
	}
	return false
}

// onWindowUpdate handles a WINDOW_UPDATE frame. call is the inline call that it refers to, or nil.
// A connection-level increment first repays sendWindowDebt, and f is rewritten to carry only the
// remainder to grpc-go. onWindowUpdate returns false if the frame must go to grpc-go.
func (c *serverConn) onWindowUpdate(f frame, call *Call) bool {
	if len(c.blocked)+len(c.fromGRPC) > 0 {
		defer c.flushAsync()
	}
	increment := int(f.uint31())
	if call != nil {
		call.response.window += increment
		return true
	}
	if f.streamID() != 0 {
		return false
	}
	c.connWindow += increment
	repaid := min(increment, c.sendWindowDebt)
	c.sendWindowDebt -= repaid
	f.setUint31(uint32(increment - repaid))
	return increment == repaid
}

// shutdown stops all writing and closes the streams of the inline server.
func (c *serverConn) shutdown(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.err = err
	}
	if c.expiryTimer != nil {
		c.expiryTimer.Stop()
	}
	for _, call := range c.calls {
		c.closeStream(call)
	}
	for _, call := range slices.Concat(c.finished, c.blocked) {
		call.release()
	}
	c.finished = nil
	c.blocked = nil
	c.changed.Broadcast()
}

// Close implements net.Conn. It returns immediately. The connection closes once the remaining
// responses and grpc-go's frames have been written, or after closeTimeout; Read then fails.
func (c *serverConn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closing = true
	go func() {
		timeout := time.AfterFunc(closeTimeout, func() { c.shutdown(net.ErrClosed) })
		c.mu.Lock()
		for c.err == nil && (len(c.calls)+len(c.fromGRPC) > 0 || c.writing) {
			c.changed.Wait()
		}
		c.mu.Unlock()
		timeout.Stop()
		c.shutdown(net.ErrClosed)
		_ = c.Conn.Close() // it may already be closed

		c.readMu.Lock() // grpc-go may not call Read again
		defer c.readMu.Unlock()
		c.releaseUnbegun()
	}()
	return nil
}
