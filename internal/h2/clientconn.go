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
	"syscall"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	maxWindowSize = math.MaxInt32
	// maxClientBuffer is the number of unwritten bytes beyond which requests wait for their turn.
	maxClientBuffer = 256 << 10
	// keepaliveTime is the time without an answer after which a ping asks whether the server is there.
	keepaliveTime = 10 * time.Second
)

// Conn is a client's connection. Callers write their frames, also those of others, and one goroutine reads
// the answers.
type Conn struct {
	frameWriter // to the server

	header  []hpack.HeaderField // of each call, besides its path and timeout
	closing atomic.Bool         // it takes no more calls
	done    chan struct{}       // closed by the reader

	// With mu.
	calls        map[uint32]*clientCall
	sending      []*clientCall // with a partly sent request, in the order of their turns
	nextStreamID uint32        // id of the next stream
	drainErr     error         // of new calls
	finished     []*clientCall // the reader wakes their callers together
	cacheKey     []byte        // of a header block

	// Of the reader.
	responses    *hpackDecoder[responseHeader]
	unackedBytes int // received bytes since the last WINDOW_UPDATE
}

// clientCall is a call with its buffers.
type clientCall struct {
	outgoingMessage

	message  []byte // with its prefix
	response []byte
	err      error
	done     chan struct{} // capacity 1
	callback func(error)   // called instead, if not nil
}

func (x *clientCall) pending() *outgoingMessage { return &x.outgoingMessage }

var clientCallPool = sync.Pool{New: func() any {
	return &clientCall{message: make([]byte, messageHeaderSize), done: make(chan struct{}, 1)}
}}

// SocketProvider is an unencrypted connection that lets a Conn write to the socket below it.
type SocketProvider interface {
	// Socket returns the socket. Its SyscallConn fails whenever bytes have to go through the wrapper.
	Socket() syscall.Conn
}

// NewConn makes a client's connection from one to a server, which may be encrypted. The header fields are sent
// with each call; their names are in lower case.
func NewConn(n net.Conn, authority string, header ...hpack.HeaderField) *Conn {
	scheme := "http"
	if _, secure := n.(interface{ ConnectionState() tls.ConnectionState }); secure {
		scheme = "https"
	}
	c := &Conn{header: append([]hpack.HeaderField{
		{Name: ":method", Value: "POST"},
		{Name: ":scheme", Value: scheme},
		{Name: ":authority", Value: authority},
		{Name: "content-type", Value: "application/grpc"},
		{Name: "user-agent", Value: "raftlab"},
		{Name: "te", Value: "trailers"},
	}, header...), done: make(chan struct{}), calls: map[uint32]*clientCall{}, nextStreamID: 1, responses: newHPACKDecoder(parseResponseHeader)}
	c.init(n, maxClientBuffer, c.sendWaiting)
	switch n := n.(type) {
	case *net.TCPConn:
		c.rawConn = n
	case SocketProvider:
		c.rawConn = n.Socket()
	}
	c.out = appendFrameHeader(append(c.out, http2.ClientPreface...), http2.FrameSettings, 0, 0, 12)
	c.out = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(c.out, uint16(http2.SettingEnablePush)), 0)
	c.out = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(c.out, uint16(http2.SettingInitialWindowSize)), maxWindowSize)
	c.out = appendUint32Frame(c.out, http2.FrameWindowUpdate, 0, maxWindowSize-initialWindowSize)
	c.flushAsync()
	go func() {
		defer close(c.done)
		err := c.readLoop()
		_ = n.Close() // it has ended
		c.mu.Lock()
		c.finishFrom(0, status.Errorf(codes.Unavailable, "the connection broke: %v", err))
		c.unlockAndNotify()
	}()
	return c
}

// Done returns a channel that is closed when the connection has ended.
func (c *Conn) Done() <-chan struct{} { return c.done }

// Close breaks the connection.
func (c *Conn) Close() error {
	err := c.netConn.Close() // the reader tells the callers
	<-c.done
	return err
}

// roundTrip calls a method with x.message, which has room for its prefix. The answer is valid until the next
// use of x.
func (c *Conn) roundTrip(ctx context.Context, method string, x *clientCall) ([]byte, error) {
	binary.BigEndian.PutUint32(x.message[1:], uint32(len(x.message)-messageHeaderSize))
	c.mu.Lock()
	if err := c.openStream(ctx, method, x); err != nil {
		c.mu.Unlock()
		return nil, err
	}
	c.flushAndUnlock(ctx, x)
	select {
	case <-x.done:
	case <-ctx.Done():
		if c.cancel(x) {
			return nil, status.FromContextError(ctx.Err()).Err()
		}
		<-x.done
	}
	if x.err != nil {
		// A server that notices the deadline first resets the stream.
		if deadline, hasDeadline := ctx.Deadline(); hasDeadline && status.Code(x.err) == codes.Canceled && !time.Now().Before(deadline) {
			return nil, status.FromContextError(context.DeadlineExceeded).Err()
		}
		return nil, x.err
	}
	if len(x.response) < messageHeaderSize || int(binary.BigEndian.Uint32(x.response[1:])) != len(x.response)-messageHeaderSize {
		return nil, status.Error(codes.Internal, "the answer is not one message")
	}
	if x.response[0] != 0 {
		return nil, status.Error(codes.Internal, "the answer is compressed, which nobody asked for")
	}
	return x.response[messageHeaderSize:], nil
}

// openStream opens a stream, once the server takes one more, and adds its frames or queues them.
func (c *Conn) openStream(ctx context.Context, method string, x *clientCall) error {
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
	x.outgoingMessage, x.response, x.err = outgoingMessage{id: c.nextStreamID, head: x.message}, x.response[:0], nil
	c.calls[x.id] = x
	if c.nextStreamID += 2; c.nextStreamID > math.MaxInt32 {
		c.drain(status.Error(codes.Unavailable, "the connection has no more stream ids"))
	}
	c.out = appendHeaders(c.out, x.id, false, c.headerBlock(method, timeout))
	if len(c.sending) == 0 {
		c.appendData(&x.outgoingMessage, http2.FlagDataEndStream)
	}
	if x.unsent() > 0 {
		c.sending = append(c.sending, x)
	}
	return nil
}

// AwaitSettings waits for the server's SETTINGS, before which Room is 0. Its error has a gRPC status.
func (c *Conn) AwaitSettings(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.await(ctx, func() bool { return c.maxStreams > 0 || c.drainErr != nil })
	if c.maxStreams == 0 && c.drainErr == nil {
		return status.FromContextError(ctx.Err()).Err()
	}
	return c.drainErr
}

// sendWaiting adds frames of the requests that wait for their turn.
func (c *Conn) sendWaiting() {
	for {
		if _, sent := appendNextData(&c.frameWriter, &c.sending, http2.FlagDataEndStream); sent == 0 {
			return
		}
	}
}

// Available returns the size of the largest request that Send sends at once and in order.
func (c *Conn) Available() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.calls) >= min(c.maxStreams, maxCalls/4) || len(c.sending) > 0 {
		return 0
	}
	return min(c.connWindow, c.initialStreamWindow) - messageHeaderSize
}

// Send makes a call and never blocks. then gets the error, or nil, and must not block. The call fails if the server
// takes no more streams; see Room.
func (c *Conn) Send(method string, request []byte, callback func(error)) {
	x := clientCallPool.Get().(*clientCall)
	x.message, x.callback = append(x.message[:messageHeaderSize], request...), callback
	binary.BigEndian.PutUint32(x.message[1:], uint32(len(request)))
	c.mu.Lock()
	err := errNoStream
	if len(c.calls) < c.maxStreams || c.drainErr != nil {
		err = c.openStream(context.Background(), method, x)
	}
	if err == nil {
		c.tryFlush()
	}
	c.mu.Unlock()
	if err != nil {
		callback(err)
	}
}

var errNoStream = unavailablef("the server takes no more streams")

// await waits until ready returns true or ctx ends. It unlocks c meanwhile.
func (c *Conn) await(ctx context.Context, ready func() bool) {
	defer context.AfterFunc(ctx, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.changed.Broadcast()
	})()
	for !ready() && ctx.Err() == nil {
		c.changed.Wait()
	}
}

// headerBlock returns the header block of a call. After the first calls the server's table has all fields.
func (c *Conn) headerBlock(method string, timeout time.Duration) []byte {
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

func (c *Conn) resetStream(id uint32) {
	c.out = appendUint32Frame(c.out, http2.FrameRSTStream, id, uint32(http2.ErrCodeCancel))
	c.flushAsync()
}

// flushAndUnlock unlocks c, and writes the frames unless another goroutine does. The caller leaves when it has its response
// or its context has ended. Writes that may block, as all do with TLS, and long ones are left to another goroutine.
func (c *Conn) flushAndUnlock(ctx context.Context, x *clientCall) {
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
	runtime.Gosched() // other callers that can run now add their frames
	c.mu.Lock()
	c.fill()
	c.flushWithoutBlocking(socket, func() bool { return c.calls[x.id] != x || ctx.Err() != nil })
}

// cancel ends a call without its answer. It returns false if there is one.
func (c *Conn) cancel(x *clientCall) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls[x.id] != x {
		return false
	}
	c.remove(x)
	c.resetStream(x.id)
	return true
}

func (c *Conn) remove(x *clientCall) {
	if len(c.calls) == c.maxStreams {
		c.changed.Broadcast()
	}
	delete(c.calls, x.id)
	if x.unsent() > 0 {
		c.sending = slices.DeleteFunc(c.sending, func(other *clientCall) bool { return other == x })
	}
	c.closeIfDrained()
}

// closeIfDrained closes the connection after its last call.
func (c *Conn) closeIfDrained() {
	if c.drainErr != nil && len(c.calls) == 0 {
		_ = c.netConn.Close() // the reader notices
	}
}

// finish ends a call. The reader wakes its caller later, together with others.
func (c *Conn) finish(x *clientCall, err error) {
	c.remove(x)
	if x.unsent() > 0 {
		c.resetStream(x.id)
	}
	x.err = err
	c.finished = append(c.finished, x)
}

// unlockAndNotify has the waiting frames written, unlocks c, and wakes the callers whose calls have ended.
func (c *Conn) unlockAndNotify() {
	if len(c.out) > 0 || len(c.sending) > 0 { // the window may have grown
		c.flushAsync()
	}
	finished := c.finished
	c.finished = c.finished[:0] // the reader is the only user
	c.mu.Unlock()
	for _, x := range finished {
		if x.callback == nil {
			x.done <- struct{}{}
			continue
		}
		x.callback(x.err)
		x.callback = nil
		clientCallPool.Put(x)
	}
}

// drain refuses new calls.
func (c *Conn) drain(err error) {
	if c.drainErr == nil {
		c.drainErr = err
	}
	c.closing.Store(true)
	c.changed.Broadcast()
	c.closeIfDrained()
}

// finishFrom ends the calls from an id on, and refuses new ones.
func (c *Conn) finishFrom(from uint32, err error) {
	c.drain(err)
	for id, x := range c.calls {
		if id >= from {
			c.finish(x, err)
		}
	}
}

// readLoop reads answers until the connection ends.
func (c *Conn) readLoop() error {
	buf, have := make([]byte, 64<<10), 0 // several frames
	var extended time.Time
	pinged := false
	for {
		if now := time.Now(); now.Sub(extended) > time.Second { // not for each read
			extended = now
			_ = c.netConn.SetReadDeadline(now.Add(keepaliveTime)) // if it fails, so does Read
		}
		n, err := c.netConn.Read(buf[have:])
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			if pinged {
				return fmt.Errorf("no answer to a ping within %v", keepaliveTime)
			}
			extended, pinged = time.Time{}, c.ping()
			continue
		case err != nil:
			return err
		}
		pinged = false
		rest, err := c.handleFrames(buf[:have+n])
		if err != nil {
			return err
		}
		have = copy(buf, rest)
	}
}
