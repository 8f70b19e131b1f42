package h2

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

const (
	dialTimeout = 2 * time.Second
	// dialBackoff is how long after a failed dial new calls get its error instead of dialing again.
	dialBackoff = 50 * time.Millisecond
)

// Client makes unary RPCs to one server over a single connection. It connects on the first call,
// and reconnects on the first call after the connection has failed. It is safe for concurrent use.
//
// It does not support streaming, compressed requests, interceptors or retry policies, ignores call
// options, and sends no metadata other than that passed to [NewClient].
type Client struct {
	// Decompress, if not nil, decodes a compressed response, given its grpc-encoding. It must be set
	// before the first call and be safe for concurrent use. Its error becomes that of the call.
	Decompress func(encoding string, message []byte) ([]byte, error)

	address     string
	tls         *tls.Config
	header      []hpack.HeaderField
	dialTimeout time.Duration
	streamLimit atomic.Int64 // as last announced by the server; 0 until then

	mu       sync.Mutex
	conn     *clientConn
	dialing  *dialAttempt // the dial in progress, or nil
	failedAt time.Time    // when the last dial failed
	err      error        // why the last dial failed
	closed   bool
}

// dialAttempt is a dial in progress. It runs on its own goroutine, so that each caller waits only
// as long as its own context allows.
type dialAttempt struct {
	cancel context.CancelFunc
	done   chan struct{} // closed once conn or err is set
	conn   *clientConn
	err    error
}

var _ grpc.ClientConnInterface = (*Client)(nil)

// NewClient returns a client for the server at address, which is host:port, or unix:PATH for a Unix
// socket. It does not connect. If config is nil, the client uses plaintext. The header fields are
// sent with every call; their names must be lowercase. A field named :authority or user-agent
// replaces the default.
func NewClient(address string, config *tls.Config, header ...hpack.HeaderField) *Client {
	if config != nil {
		config = config.Clone()
		config.NextProtos = []string{http2.NextProtoTLS}
	}
	return &Client{address: address, tls: config, header: header, dialTimeout: dialTimeout}
}

// Connect establishes the connection without waiting for the first call. Its error has a gRPC
// status.
func (c *Client) Connect(ctx context.Context) error {
	_, err := c.connect(ctx)
	return err
}

var errNoStream = unavailablef("the server allows no more concurrent streams")

// StreamLimit connects, and returns the number of concurrent streams that the server allows. Its
// error has a gRPC status.
func (c *Client) StreamLimit(ctx context.Context) (int, error) {
	conn, err := c.connect(ctx)
	if err != nil {
		return 0, err
	}
	err = conn.awaitSettings(ctx)
	if limit := conn.streamLimit.Load(); limit > 0 { // even if the server is already closing the connection
		return int(limit), nil
	}
	return 0, unprocessedError{cmp.Or(err, errNoStream)}
}

// Close fails the calls in flight and waits for the connection's goroutines to exit. It always
// returns nil.
func (c *Client) Close() error {
	c.mu.Lock()
	c.closed = true
	dialing := c.dialing
	conn := c.conn
	c.mu.Unlock()
	if dialing != nil {
		dialing.cancel()
		<-dialing.done
	}
	if conn != nil {
		_ = conn.Close()
	}
	return nil
}

// Invoke implements grpc.ClientConnInterface. Its error has a gRPC status. Like grpc-go, it
// transparently retries a call once if the server has not processed it, for example because the
// server was closing the connection.
func (c *Client) Invoke(ctx context.Context, method string, req, resp any, _ ...grpc.CallOption) error {
	call := clientCallPool.Get().(*clientCall)
	defer clientCallPool.Put(call)
	var err error
	call.message, err = proto.MarshalOptions{}.MarshalAppend(call.message[:messageHeaderSize], req.(proto.Message))
	if err != nil {
		return status.Error(codes.Internal, err.Error())
	}
	response, err := c.call(ctx, method, call, nil)
	if err != nil {
		return err
	}
	if err := proto.Unmarshal(response, resp.(proto.Message)); err != nil {
		return status.Error(codes.Internal, err.Error())
	}
	return nil
}

// Response is an encoded response in pooled memory. The zero value is an empty response.
type Response struct {
	// Message is the encoded message. It is valid until Release is called.
	Message []byte

	call *clientCall
}

// Release allows other calls to reuse the response's memory, and makes r empty. Calling it is
// optional.
func (r *Response) Release() {
	if r.call != nil {
		clientCallPool.Put(r.call)
	}
	*r = Response{}
}

// InvokeEncoded is like [Client.Invoke] for messages that the caller encodes and decodes itself,
// which saves copies of large ones. The request consists of head followed by tail. On an
// unencrypted connection, most of a large tail is written straight from the caller's memory. The
// caller may reuse both as soon as InvokeEncoded returns, even if it fails.
func (c *Client) InvokeEncoded(ctx context.Context, method string, head, tail []byte) (Response, error) {
	call := clientCallPool.Get().(*clientCall)
	call.message = append(call.message[:messageHeaderSize], head...)
	message, err := c.call(ctx, method, call, tail)
	if err != nil {
		clientCallPool.Put(call)
		return Response{}, err
	}
	return Response{Message: message, call: call}, nil
}

// call sends a request, and sends it once more if the server has not processed it.
func (c *Client) call(ctx context.Context, method string, call *clientCall, tail []byte) ([]byte, error) {
	response, err := c.attempt(ctx, method, call, tail)
	if IsUnprocessed(err) && ctx.Err() == nil {
		return c.attempt(ctx, method, call, tail)
	}
	return response, err
}

func (c *Client) attempt(ctx context.Context, method string, call *clientCall, tail []byte) ([]byte, error) {
	conn, err := c.connect(ctx)
	if err != nil {
		return nil, err
	}
	response, err := conn.roundTrip(ctx, method, call, tail)
	if limit := conn.streamLimit.Load(); limit != c.streamLimit.Load() {
		c.streamLimit.Store(limit)
	}
	switch {
	case err != nil || call.response[0] == 0:
		return response, err
	case c.Decompress == nil:
		return nil, status.Error(codes.Internal, "the response is compressed although the client did not accept compression")
	default:
		return c.Decompress(call.encoding, response)
	}
}

// NewStream implements grpc.ClientConnInterface. It always fails.
func (c *Client) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, status.Error(codes.Unimplemented, "this client supports only unary RPCs")
}

// unprocessedError wraps the status of a call that the server has not processed and never will.
type unprocessedError struct{ error }

func (e unprocessedError) Unwrap() error { return e.error }

// IsUnprocessed reports whether a call failed before the server processed it, so that it is safe to
// retry.
func IsUnprocessed(err error) bool {
	_, ok := errors.AsType[unprocessedError](err)
	return ok
}

func unavailablef(format string, args ...any) error {
	return unprocessedError{status.Errorf(codes.Unavailable, format, args...)}
}

var errClosed error = unprocessedError{status.Error(codes.Canceled, "the client is closed")}

// connect returns a connection that accepts new calls.
func (c *Client) connect(ctx context.Context) (*clientConn, error) {
	conn, dialing, err := c.current() //nolint:contextcheck // an attempt serves all callers
	if dialing == nil {
		return conn, err
	}
	select {
	case <-dialing.done:
		return dialing.conn, dialing.err
	case <-ctx.Done():
		return nil, unprocessedError{status.FromContextError(ctx.Err()).Err()}
	}
}

// current returns exactly one of a usable connection, a dial to wait for, or an error.
func (c *Client) current() (*clientConn, *dialAttempt, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed:
		return nil, nil, errClosed
	case c.conn != nil && !c.conn.closing.Load():
		return c.conn, nil, nil
	case c.dialing != nil:
	case c.err != nil && time.Since(c.failedAt) < dialBackoff:
		return nil, nil, c.err
	default:
		ctx, cancel := context.WithTimeout(context.Background(), c.dialTimeout)
		c.dialing = &dialAttempt{cancel: cancel, done: make(chan struct{})}
		go c.runDial(ctx, c.dialing)
	}
	return nil, c.dialing, nil
}

// runDial dials the server and records the outcome.
func (c *Client) runDial(ctx context.Context, a *dialAttempt) {
	defer close(a.done)
	defer a.cancel()
	conn, err := Dial(ctx, c.address, c.tls)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed:
		if err == nil {
			_ = conn.Close()
		}
		a.err = errClosed
	case err != nil:
		c.failedAt = time.Now()
		a.err = unavailablef("%v", err)
	default:
		a.conn = newClientConn(conn, c.address, c.header...)
		c.conn = a.conn
	}
	c.err = a.err
	c.dialing = nil
}

// Dial connects to host:port or unix:PATH, with TLS unless config is nil.
func Dial(ctx context.Context, address string, config *tls.Config) (net.Conn, error) {
	network := "tcp"
	if path, isUnix := strings.CutPrefix(address, "unix:"); isUnix {
		network, address = "unix", path
	}
	if config != nil {
		return (&tls.Dialer{Config: config}).DialContext(ctx, network, address)
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}
