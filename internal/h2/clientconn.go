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
	windowMax = math.MaxInt32
	// requestBuffer is the number of unwritten bytes beyond which requests wait for their turn.
	requestBuffer = 256 << 10
	// silence is the time without an answer after which a ping asks whether the server is there.
	silence = 10 * time.Second
)

// Conn is a client's connection. Callers write their frames, also those of others, and one goroutine reads
// the answers.
type Conn struct {
	link // to the server

	header  []hpack.HeaderField // of each call, besides its path and timeout
	closing atomic.Bool         // it takes no more calls
	ended   chan struct{}       // closed by the reader

	// With mu.
	calls    map[uint32]*call
	sending  []*call // with a partly sent request, in the order of their turns
	next     uint32  // id of the next stream
	refusal  error   // of new calls
	finished []*call // the reader wakes their callers together
	name     []byte  // of a header block

	// Of the reader.
	responses  *decoder[response]
	unreported int // received bytes since the last WINDOW_UPDATE
}

// call is a call with its buffers.
type call struct {
	outgoing

	message []byte // with its prefix
	answer  []byte
	err     error
	done    chan struct{} // capacity 1
	then    func(error)   // called instead, if not nil
}

func (x *call) pending() *outgoing { return &x.outgoing }

var calls = sync.Pool{New: func() any {
	return &call{message: make([]byte, messagePrefix), done: make(chan struct{}, 1)}
}}

// Wrapper is an unencrypted connection that lets a Conn write to the socket below it.
type Wrapper interface {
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
	}, header...), ended: make(chan struct{}), calls: map[uint32]*call{}, next: 1, responses: newDecoder(parseResponse)}
	c.init(n, requestBuffer, c.sendWaiting)
	switch n := n.(type) {
	case *net.TCPConn:
		c.plain = n
	case Wrapper:
		c.plain = n.Socket()
	}
	c.out = appendPrefix(append(c.out, http2.ClientPreface...), http2.FrameSettings, 0, 0, 12)
	c.out = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(c.out, uint16(http2.SettingEnablePush)), 0)
	c.out = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(c.out, uint16(http2.SettingInitialWindowSize)), windowMax)
	c.out = appendNumber(c.out, http2.FrameWindowUpdate, 0, windowMax-windowFirst)
	c.write()
	go func() {
		defer close(c.ended)
		err := c.read()
		_ = n.Close() // it has ended
		c.mu.Lock()
		c.endFrom(0, status.Errorf(codes.Unavailable, "the connection broke: %v", err))
		c.wake()
	}()
	return c
}

// Done returns a channel that is closed when the connection has ended.
func (c *Conn) Done() <-chan struct{} { return c.ended }

// Close breaks the connection.
func (c *Conn) Close() error {
	err := c.to.Close() // the reader tells the callers
	<-c.ended
	return err
}

// do calls a method with x.message, which has room for its prefix. The answer is valid until the next
// use of x.
func (c *Conn) do(ctx context.Context, method string, x *call) ([]byte, error) {
	binary.BigEndian.PutUint32(x.message[1:], uint32(len(x.message)-messagePrefix))
	c.mu.Lock()
	if err := c.begin(ctx, method, x); err != nil {
		c.mu.Unlock()
		return nil, err
	}
	c.writeHere(ctx, x)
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
		if deadline, limited := ctx.Deadline(); limited && status.Code(x.err) == codes.Canceled && !time.Now().Before(deadline) {
			return nil, status.FromContextError(context.DeadlineExceeded).Err()
		}
		return nil, x.err
	}
	if len(x.answer) < messagePrefix || int(binary.BigEndian.Uint32(x.answer[1:])) != len(x.answer)-messagePrefix {
		return nil, status.Error(codes.Internal, "the answer is not one message")
	}
	if x.answer[0] != 0 {
		return nil, status.Error(codes.Internal, "the answer is compressed, which nobody asked for")
	}
	return x.answer[messagePrefix:], nil
}

// begin opens a stream, once the server takes one more, and adds its frames or queues them.
func (c *Conn) begin(ctx context.Context, method string, x *call) error {
	if len(c.calls) >= c.limit {
		c.await(ctx, func() bool { return c.refusal != nil || len(c.calls) < c.limit })
	}
	var timeout time.Duration
	deadline, limited := ctx.Deadline()
	if limited { // whole milliseconds, so that header blocks repeat
		timeout = (time.Until(deadline) + time.Millisecond - 1).Truncate(time.Millisecond)
	}
	switch {
	case ctx.Err() != nil:
		return unprocessed{status.FromContextError(ctx.Err()).Err()}
	case limited && timeout <= 0:
		return unprocessed{status.FromContextError(context.DeadlineExceeded).Err()}
	case c.refusal != nil:
		return unprocessed{c.refusal}
	}
	x.outgoing, x.answer, x.err = outgoing{id: c.next, head: x.message}, x.answer[:0], nil
	c.calls[x.id] = x
	if c.next += 2; c.next > math.MaxInt32 {
		c.refuse(status.Error(codes.Unavailable, "the connection has no more stream ids"))
	}
	c.out = appendHeaders(c.out, x.id, false, c.headers(method, timeout))
	if len(c.sending) == 0 {
		c.send(&x.outgoing, http2.FlagDataEndStream)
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
	c.await(ctx, func() bool { return c.limit > 0 || c.refusal != nil })
	if c.limit == 0 && c.refusal == nil {
		return status.FromContextError(ctx.Err()).Err()
	}
	return c.refusal
}

// sendWaiting adds frames of the requests that wait for their turn.
func (c *Conn) sendWaiting() {
	for {
		if _, sent := sendNext(&c.link, &c.sending, http2.FlagDataEndStream); sent == 0 {
			return
		}
	}
}

// Room returns the size of the largest request that Send sends at once and in order.
func (c *Conn) Room() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.calls) >= min(c.limit, callsMax/4) || len(c.sending) > 0 {
		return 0
	}
	return min(c.window, c.callWindow) - messagePrefix
}

// Send makes a call and never blocks. then gets the error, or nil, and must not block. The call fails if the server
// takes no more streams; see Room.
func (c *Conn) Send(method string, request []byte, then func(error)) {
	x := calls.Get().(*call)
	x.message, x.then = append(x.message[:messagePrefix], request...), then
	binary.BigEndian.PutUint32(x.message[1:], uint32(len(request)))
	c.mu.Lock()
	err := errNoStream
	if len(c.calls) < c.limit || c.refusal != nil {
		err = c.begin(context.Background(), method, x)
	}
	if err == nil {
		c.writeNow()
	}
	c.mu.Unlock()
	if err != nil {
		then(err)
	}
}

var errNoStream = refused("the server takes no more streams")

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

// headers returns the header block of a call. After the first calls the server's table has all fields.
func (c *Conn) headers(method string, timeout time.Duration) []byte {
	millis := min(timeout.Milliseconds(), timeoutMax)
	c.name = append(strconv.AppendInt(c.name[:0], millis, 10), method...)
	if block := c.fields.known[string(c.name)]; block != nil {
		return block
	}
	fields := append([]hpack.HeaderField{{Name: ":path", Value: method}}, c.header...)
	if millis > 0 {
		fields = append(fields, hpack.HeaderField{Name: "grpc-timeout", Value: strconv.FormatInt(millis, 10) + "m"})
	}
	return c.fields.encode(string(c.name), fields)
}

func (c *Conn) reset(id uint32) {
	c.out = appendNumber(c.out, http2.FrameRSTStream, id, uint32(http2.ErrCodeCancel))
	c.write()
}

// writeHere unlocks c, and writes the frames unless another goroutine does. The caller leaves when it has its response
// or its context has ended. Writes that may block, as all do with TLS, and long ones are left to another goroutine.
func (c *Conn) writeHere(ctx context.Context, x *call) {
	defer c.mu.Unlock()
	if c.writing {
		return
	}
	socket := c.socket()
	if socket == nil || len(c.sending) > 0 {
		c.write()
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
func (c *Conn) cancel(x *call) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls[x.id] != x {
		return false
	}
	c.remove(x)
	c.reset(x.id)
	return true
}

func (c *Conn) remove(x *call) {
	if len(c.calls) == c.limit {
		c.changed.Broadcast()
	}
	delete(c.calls, x.id)
	if x.unsent() > 0 {
		c.sending = slices.DeleteFunc(c.sending, func(other *call) bool { return other == x })
	}
	c.closeDrained()
}

// closeDrained closes the connection after its last call.
func (c *Conn) closeDrained() {
	if c.refusal != nil && len(c.calls) == 0 {
		_ = c.to.Close() // the reader notices
	}
}

// end ends a call. The reader wakes its caller later, together with others.
func (c *Conn) end(x *call, err error) {
	c.remove(x)
	if x.unsent() > 0 {
		c.reset(x.id)
	}
	x.err = err
	c.finished = append(c.finished, x)
}

// wake has the waiting frames written, unlocks c, and wakes the callers whose calls have ended.
func (c *Conn) wake() {
	if len(c.out) > 0 || len(c.sending) > 0 { // the window may have grown
		c.write()
	}
	finished := c.finished
	c.finished = c.finished[:0] // the reader is the only user
	c.mu.Unlock()
	for _, x := range finished {
		if x.then == nil {
			x.done <- struct{}{}
			continue
		}
		x.then(x.err)
		x.then = nil
		calls.Put(x)
	}
}

// refuse refuses new calls.
func (c *Conn) refuse(err error) {
	if c.refusal == nil {
		c.refusal = err
	}
	c.closing.Store(true)
	c.changed.Broadcast()
	c.closeDrained()
}

// endFrom ends the calls from an id on, and refuses new ones.
func (c *Conn) endFrom(from uint32, err error) {
	c.refuse(err)
	for id, x := range c.calls {
		if id >= from {
			c.end(x, err)
		}
	}
}

// read reads answers until the connection ends.
func (c *Conn) read() error {
	buf, have := make([]byte, 64<<10), 0 // several frames
	var extended time.Time
	pinged := false
	for {
		if now := time.Now(); now.Sub(extended) > time.Second { // not for each read
			extended = now
			_ = c.to.SetReadDeadline(now.Add(silence)) // if it fails, so does Read
		}
		n, err := c.to.Read(buf[have:])
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			if pinged {
				return fmt.Errorf("no answer to a ping within %v", silence)
			}
			extended, pinged = time.Time{}, c.ping()
			continue
		case err != nil:
			return err
		}
		pinged = false
		rest, err := c.handleAll(buf[:have+n])
		if err != nil {
			return err
		}
		have = copy(buf, rest)
	}
}
