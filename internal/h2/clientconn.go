package h2

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	maxWindowSize = math.MaxInt32
	// maxClientBuffer is the size in bytes of the output buffer above which requests are queued.
	maxClientBuffer = 256 << 10
	// keepaliveTime is how long the server may be silent before the client sends a PING, and how long
	// the client then waits for any response.
	keepaliveTime = 10 * time.Second
)

// clientConn is the client side of an HTTP/2 connection. Callers write their own frames, along with
// any that other callers have buffered, and a single goroutine reads the responses. It is safe for
// concurrent use.
type clientConn struct {
	frameWriter

	header  []hpack.HeaderField // sent with every call, in addition to its path and timeout
	closing atomic.Bool         // the connection accepts no new calls
	done    chan struct{}       // closed when the read loop has exited
	// streamLimit is a copy of maxStreams that can be read without mu.
	streamLimit atomic.Int64

	// These fields are guarded by mu.
	calls        map[uint32]*clientCall
	sending      []*clientCall // calls with a partly sent request, in round-robin order
	writingTail  *clientCall   // the call whose tail is being written without mu, or nil
	nextStreamID uint32
	drainErr     error         // the error that new calls get, or nil
	finished     []*clientCall // calls whose callers the read loop has yet to notify
	cacheKey     []byte        // scratch space for headerBlock

	// These fields belong to the read loop.
	responses    *hpackDecoder[responseHeader]
	unackedBytes int // received bytes since the last WINDOW_UPDATE
}

// clientCall holds the state and the reusable buffers of one call.
type clientCall struct {
	outgoingMessage

	message  []byte // the request, including its gRPC message header but not its tail
	response []byte
	encoding string // of the response, if it is compressed
	err      error
	done     chan struct{} // capacity 1
}

func (call *clientCall) pending() *outgoingMessage { return &call.outgoingMessage }

var clientCallPool = sync.Pool{New: func() any {
	return &clientCall{message: make([]byte, messageHeaderSize), done: make(chan struct{}, 1)}
}}

// newClientConn starts an HTTP/2 client on an established connection, which may be encrypted, and
// takes ownership of it. See [NewClient] for the header fields.
func newClientConn(n net.Conn, authority string, header ...hpack.HeaderField) *clientConn {
	scheme := "http"
	if _, secure := n.(interface{ ConnectionState() tls.ConnectionState }); secure {
		scheme = "https"
	}
	common := []hpack.HeaderField{
		{Name: ":method", Value: "POST"},
		{Name: ":scheme", Value: scheme},
		{Name: ":authority", Value: authority},
		{Name: "content-type", Value: "application/grpc"},
		{Name: "user-agent", Value: "raftlab"},
		{Name: "te", Value: "trailers"},
	}
	defaults := len(common)
	for _, field := range header {
		isDefault := func(f hpack.HeaderField) bool { return f.Name == field.Name }
		if i := slices.IndexFunc(common[:defaults], isDefault); i >= 0 {
			common[i] = field
		} else {
			common = append(common, field)
		}
	}
	c := &clientConn{
		header:       common,
		done:         make(chan struct{}),
		calls:        map[uint32]*clientCall{},
		nextStreamID: 1,
		responses:    newHPACKDecoder(parseResponseHeader),
	}
	c.init(n, maxClientBuffer, c.sendWaiting)
	c.writeDirect = c.writeTail
	if socket, ok := n.(*net.TCPConn); ok {
		c.rawConn = socket
	}
	c.out = appendFrameHeader(append(c.out, http2.ClientPreface...), http2.FrameSettings, 0, 0, 2*settingSize)
	c.out = appendSetting(c.out, http2.SettingEnablePush, 0)
	c.out = appendSetting(c.out, http2.SettingInitialWindowSize, maxWindowSize)
	c.out = appendUint32Frame(c.out, http2.FrameWindowUpdate, 0, maxWindowSize-initialWindowSize)
	c.flushAsync()
	go func() {
		defer close(c.done)
		err := c.readLoop()
		_ = n.Close() // the connection is unusable either way
		c.mu.Lock()
		c.finishFrom(0, status.Errorf(codes.Unavailable, "the connection failed: %v", err))
		c.unlockAndNotify()
	}()
	return c
}

// Close closes the connection, which fails the calls in flight, and waits for the read loop to
// exit.
func (c *clientConn) Close() error {
	err := c.netConn.Close() // the read loop notifies the callers
	<-c.done
	return err
}

// roundTrip sends call.message, which starts with space for the message header, followed by tail,
// and waits for the response. It doesn't retain tail. The response may be compressed, and is valid
// until call is reused.
func (c *clientConn) roundTrip(ctx context.Context, method string, call *clientCall, tail []byte) ([]byte, error) {
	binary.BigEndian.PutUint32(call.message[1:], uint32(len(call.message)-messageHeaderSize+len(tail)))
	c.mu.Lock()
	if err := c.openStream(ctx, method, call, tail); err != nil {
		c.mu.Unlock()
		return nil, err
	}
	if len(tail) > 0 {
		defer c.releaseTail(call)
	}
	c.flushAndUnlock(ctx, call)
	select {
	case <-call.done:
	case <-ctx.Done():
		if c.cancel(call) {
			return nil, status.FromContextError(ctx.Err()).Err()
		}
		<-call.done
	}
	if call.err != nil {
		// A server that notices the deadline first resets the stream.
		deadline, hasDeadline := ctx.Deadline()
		if hasDeadline && status.Code(call.err) == codes.Canceled && !time.Now().Before(deadline) {
			return nil, status.FromContextError(context.DeadlineExceeded).Err()
		}
		return nil, call.err
	}
	size := len(call.response) - messageHeaderSize
	if size < 0 || int(binary.BigEndian.Uint32(call.response[1:])) != size {
		return nil, status.Error(codes.Internal, "the response does not consist of exactly one message")
	}
	return call.response[messageHeaderSize:], nil
}

// openStream waits until the server allows another stream, opens it, and buffers or queues the
// request. It requires c.mu.
func (c *clientConn) openStream(ctx context.Context, method string, call *clientCall, tail []byte) error {
	if len(c.calls) >= c.maxStreams {
		c.await(ctx, func() bool { return c.drainErr != nil || len(c.calls) < c.maxStreams })
	}
	var timeout time.Duration
	deadline, hasDeadline := ctx.Deadline()
	if hasDeadline { // whole milliseconds, so that header blocks repeat
		timeout = (time.Until(deadline) + time.Millisecond - 1).Truncate(time.Millisecond)
	}
	switch {
	case ctx.Err() != nil:
		return unprocessedError{status.FromContextError(ctx.Err()).Err()}
	case hasDeadline && timeout <= 0:
		return unprocessedError{status.FromContextError(context.DeadlineExceeded).Err()}
	case c.drainErr != nil:
		return unprocessedError{c.drainErr}
	}
	call.outgoingMessage = outgoingMessage{id: c.nextStreamID, head: call.message, tail: tail}
	call.response = call.response[:0]
	call.encoding = ""
	call.err = nil
	c.calls[call.id] = call
	if c.nextStreamID += 2; c.nextStreamID > math.MaxInt32 {
		c.drain(status.Error(codes.Unavailable, "the connection has run out of stream IDs"))
	}
	c.out = appendHeaders(c.out, call.id, false, c.headerBlock(method, timeout))
	if len(c.sending) == 0 {
		c.appendData(&call.outgoingMessage, http2.FlagDataEndStream)
	}
	if call.unsent() > 0 {
		c.sending = append(c.sending, call)
	}
	return nil
}

// awaitSettings waits for the server's first SETTINGS frame. Its error has a gRPC status.
func (c *clientConn) awaitSettings(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.await(ctx, func() bool { return c.maxStreams > 0 || c.drainErr != nil })
	if c.maxStreams == 0 && c.drainErr == nil {
		return status.FromContextError(ctx.Err()).Err()
	}
	return c.drainErr
}

// sendWaiting moves frames of the queued requests to the output buffer, as far as flow control
// allows.
func (c *clientConn) sendWaiting() {
	for {
		if _, sent := appendNextData(&c.frameWriter, &c.sending, http2.FlagDataEndStream); sent == 0 {
			return
		}
	}
}

// await waits until ready returns true or ctx is done. It requires c.mu and releases it while
// waiting.
func (c *clientConn) await(ctx context.Context, ready func() bool) {
	defer context.AfterFunc(ctx, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.changed.Broadcast()
	})()
	for !ready() && ctx.Err() == nil {
		c.changed.Wait()
	}
}

// headerBlock returns the encoded request headers of a call. After the first few calls, all fields
// are in the HPACK dynamic table and the block comes from the cache.
func (c *clientConn) headerBlock(method string, timeout time.Duration) []byte {
	millis := min(timeout.Milliseconds(), maxTimeoutValue)
	c.cacheKey = append(strconv.AppendInt(c.cacheKey[:0], millis, 10), method...)
	if block := c.headerEncoder.cache[string(c.cacheKey)]; block != nil {
		return block
	}
	fields := append([]hpack.HeaderField{{Name: ":path", Value: method}}, c.header...)
	if millis > 0 {
		fields = append(fields, hpack.HeaderField{Name: "grpc-timeout", Value: strconv.FormatInt(millis, 10) + "m"})
	}
	return c.headerEncoder.encode(string(c.cacheKey), fields)
}

func (c *clientConn) resetStream(id uint32) {
	c.out = appendUint32Frame(c.out, http2.FrameRSTStream, id, uint32(http2.ErrCodeCancel))
	c.flushAsync()
}

// flushAndUnlock writes the output buffer on the caller's goroutine, unless a flush is already
// running, and releases c.mu. It stops once call has its response or ctx is done. Long writes, and
// writes that may block, which includes all writes with TLS, are left to another goroutine.
func (c *clientConn) flushAndUnlock(ctx context.Context, call *clientCall) {
	defer c.mu.Unlock()
	if c.writing {
		return
	}
	socket := c.socket()
	if socket == nil || len(c.sending) > 0 {
		c.flushAsync()
		return
	}
	c.writing = true
	c.mu.Unlock()
	runtime.Gosched() // let runnable callers add their frames to this write
	c.mu.Lock()
	c.fill()
	c.flushWithoutBlocking(socket, func() bool { return c.calls[call.id] != call || ctx.Err() != nil })
}

// cancel resets the stream of a call. It returns false if the call has already finished.
func (c *clientConn) cancel(call *clientCall) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls[call.id] != call {
		return false
	}
	c.remove(call)
	c.resetStream(call.id)
	return true
}

func (c *clientConn) remove(call *clientCall) {
	if len(c.calls) == c.maxStreams {
		c.changed.Broadcast()
	}
	delete(c.calls, call.id)
	if call.unsent() > 0 {
		c.sending = slices.DeleteFunc(c.sending, func(other *clientCall) bool { return other == call })
	}
	c.closeIfDrained()
}

// closeIfDrained closes a draining connection once its last call has finished.
func (c *clientConn) closeIfDrained() {
	if c.drainErr != nil && len(c.calls) == 0 {
		_ = c.netConn.Close() // this stops the read loop
	}
}

// finish completes a call with err, which may be nil. The caller is notified later, by
// unlockAndNotify.
func (c *clientConn) finish(call *clientCall, err error) {
	c.remove(call)
	if call.unsent() > 0 {
		c.resetStream(call.id)
	}
	call.err = err
	c.finished = append(c.finished, call)
}

// unlockAndNotify starts a flush if frames are pending, releases c.mu, and notifies the callers
// whose calls have finished.
func (c *clientConn) unlockAndNotify() {
	if len(c.out) > 0 || len(c.sending) > 0 { // the window may have grown
		c.flushAsync()
	}
	finished := c.finished
	c.finished = c.finished[:0] // safe, because only the read loop appends to it
	c.mu.Unlock()
	for _, call := range finished {
		call.done <- struct{}{}
	}
}

// drain makes new calls fail with err, and closes the connection after the calls in flight.
func (c *clientConn) drain(err error) {
	if c.drainErr == nil {
		c.drainErr = err
	}
	c.closing.Store(true)
	c.changed.Broadcast()
	c.closeIfDrained()
}

// finishFrom fails the calls with stream IDs of at least from, and drains the connection.
func (c *clientConn) finishFrom(from uint32, err error) {
	c.drain(err)
	for id, call := range c.calls {
		if id >= from {
			c.finish(call, err)
		}
	}
}

// readLoop reads responses until the connection fails.
func (c *clientConn) readLoop() error {
	buf := make([]byte, 64<<10) // room for several frames
	have := 0
	var extended time.Time
	pinged := false
	for {
		if now := time.Now(); now.Sub(extended) > time.Second { // setting a deadline for every read is too costly
			extended = now
			_ = c.netConn.SetReadDeadline(now.Add(keepaliveTime)) // if it fails, so does Read
		}
		n, err := c.netConn.Read(buf[have:])
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			if pinged {
				return fmt.Errorf("no response to a keepalive ping within %v", keepaliveTime)
			}
			extended = time.Time{}
			pinged = c.ping()
			continue
		case err != nil:
			return err
		}
		pinged = false
		rest, err := c.handleFrames(buf[:have+n])
		if err != nil {
			return err
		}
		if have+n == len(buf) && len(buf) < bulkReadSize { // large responses need fewer reads this way
			buf = make([]byte, bulkReadSize)
		}
		have = copy(buf, rest)
	}
}
