package h2

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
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
	// dialBackoff is the time after a failed attempt in which other callers get its error.
	dialBackoff = 50 * time.Millisecond
)

// Client makes unary calls to one server, over one connection. The first call connects, as does the next
// one after the connection broke. Many goroutines may use it at a time.
//
// It has no streams, compression, interceptors or retries, ignores call options, and sends no metadata
// but that of NewClient.
type Client struct {
	address     string
	tls         *tls.Config
	header      []hpack.HeaderField
	dialTimeout time.Duration // of an attempt to connect

	mu       sync.Mutex
	conn     *Conn
	dialing  *dialAttempt // nil unless one is in progress
	failedAt time.Time    // the last attempt to connect
	err      error        // its reason
	closed   bool
}

// dialAttempt is an attempt to connect. It has a goroutine of its own, so that each caller waits only as long as its
// context allows.
type dialAttempt struct {
	cancel context.CancelFunc
	done   chan struct{} // closed once conn or err is set
	conn   *Conn
	err    error
}

var _ grpc.ClientConnInterface = (*Client)(nil)

// NewClient returns a client of the server at address, host:port. Without config it uses plain text. The
// header fields are sent with each call; their names are in lower case.
func NewClient(address string, config *tls.Config, header ...hpack.HeaderField) *Client {
	if config != nil {
		config = config.Clone()
		config.NextProtos = []string{http2.NextProtoTLS}
	}
	return &Client{address: address, tls: config, header: header, dialTimeout: dialTimeout}
}

// Connect connects now instead of with the first call.
func (c *Client) Connect(ctx context.Context) error {
	_, err := c.connect(ctx)
	return err
}

// Close breaks the calls under way and waits until the connection's goroutines have ended.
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

// Invoke implements grpc.ClientConnInterface. Its error has a gRPC status.
func (c *Client) Invoke(ctx context.Context, method string, req, resp any, _ ...grpc.CallOption) error {
	x := clientCallPool.Get().(*clientCall)
	defer clientCallPool.Put(x)
	var err error
	if x.message, err = (proto.MarshalOptions{}).MarshalAppend(x.message[:messageHeaderSize], req.(proto.Message)); err != nil {
		return status.Error(codes.Internal, err.Error())
	}
	response, err := c.call(ctx, method, x)
	if IsUnprocessed(err) && ctx.Err() == nil {
		response, err = c.call(ctx, method, x) // as grpc-go does: the server may have closed the connection
	}
	if err != nil {
		return err
	}
	if err := proto.Unmarshal(response, resp.(proto.Message)); err != nil {
		return status.Error(codes.Internal, err.Error())
	}
	return nil
}

func (c *Client) call(ctx context.Context, method string, x *clientCall) ([]byte, error) {
	conn, err := c.connect(ctx)
	if err != nil {
		return nil, err
	}
	return conn.roundTrip(ctx, method, x)
}

// NewStream implements grpc.ClientConnInterface. It always fails.
func (c *Client) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, status.Error(codes.Unimplemented, "this client makes unary calls only")
}

// unprocessedError wraps the status of a call that the server has not begun and will not begin.
type unprocessedError struct{ error }

func (e unprocessedError) Unwrap() error { return e.error }

// IsUnprocessed reports whether a call failed before the server processed it, so that repeating it is
// safe.
func IsUnprocessed(err error) bool {
	_, ok := errors.AsType[unprocessedError](err)
	return ok
}

func unavailablef(format string, args ...any) error {
	return unprocessedError{status.Errorf(codes.Unavailable, format, args...)}
}

var errClosed error = unprocessedError{status.Error(codes.Canceled, "the client is closed")}

// connect returns a connection that takes calls.
func (c *Client) connect(ctx context.Context) (*Conn, error) {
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

// current returns one of three: a connection that takes calls, an attempt to wait for, or an error.
func (c *Client) current() (*Conn, *dialAttempt, error) {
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

// runDial makes an attempt to connect.
func (c *Client) runDial(ctx context.Context, a *dialAttempt) {
	defer close(a.done)
	defer a.cancel()
	conn, err := c.dial(ctx)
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
		a.conn = NewConn(conn, c.address, c.header...)
		c.conn = a.conn
	}
	c.err = a.err
	c.dialing = nil
}

func (c *Client) dial(ctx context.Context) (net.Conn, error) {
	if c.tls != nil {
		return (&tls.Dialer{Config: c.tls}).DialContext(ctx, "tcp", c.address)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", c.address)
}
