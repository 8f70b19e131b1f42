package h2

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	grpcpeer "google.golang.org/grpc/peer"
)

// MaxRequestSize is the size in bytes of the largest request that a Service receives. Larger
// requests are delegated to grpc-go.
const MaxRequestSize = maxFrameSize - messageHeaderSize

// Service handles inline calls. Its methods must not block, and are called concurrently
// for different connections.
//
// A call that is already canceled or past its deadline is never passed to Begin. If it is canceled
// or expires afterward, its stream is closed at once and Respond is not called for it.
type Service interface {
	// Methods returns the methods to handle for a client, as /package.Service/Method. It is called
	// once per connection.
	Methods(client credentials.AuthInfo) []string
	// Begin starts a batch of calls that arrived in the same read. It must not retain the slice. The
	// service must call Finish exactly once for each call.
	Begin([]*Call)
	// Respond returns the encoded response to a finished call, or an error with a gRPC status. It
	// appends the response to head and returns the result as message. To avoid copying a large value
	// at the end of the response, it may return that value as tail, which must not be modified
	// afterward.
	Respond(c *Call, head []byte) (message, tail []byte, err error)
}

// ErrDeferred is returned by [Service.Respond] to defer a response. The service must then call
// Finish once more, from another goroutine. Call.Request is nil from then on.
var ErrDeferred = errors.New("the response is postponed")

// Observer is notified as a response is sent to the client. Its methods must not block.
type Observer interface {
	// Progress reports that a part of the response was sent and that more remains.
	Progress()
	// Release is called once, when the response was sent or will never be. For a call that was passed
	// to Begin, that is after Finish.
	Release()
}

// Limited is a Service that decides on each call as soon as its headers have arrived, so that a
// rejection takes neither memory nor much CPU time.
type Limited interface {
	Service
	// Admit reports whether to accept a call whose headers have a size of headerSize bytes. If the
	// call never reaches Begin, for example because it is delegated to grpc-go, an Observer that Admit
	// has set is still released.
	Admit(c *Call, headerSize int) bool
	// Rejection returns the gRPC status for calls that were not admitted. It is called at most once
	// per connection.
	Rejection() error
}

// Handlers is a Service that maps methods to nonblocking functions. Each function returns the
// encoded response, which must not be modified afterward, or an error with a gRPC status. Any
// client may call them.
type Handlers map[string]func(*Call) ([]byte, error)

// Methods implements Service.
func (h Handlers) Methods(credentials.AuthInfo) []string { return slices.Collect(maps.Keys(h)) }

// Begin implements Service.
func (h Handlers) Begin(calls []*Call) {
	for _, c := range calls {
		c.Finish()
	}
}

// Respond implements Service.
func (h Handlers) Respond(c *Call, head []byte) (message, tail []byte, err error) {
	tail, err = h[c.Method](c)
	return head, tail, err
}

// Call is a unary RPC in the inline server. Calls are pooled, so a Service must not use one after
// its response has been produced.
type Call struct {
	Method   string              // in the form /package.Service/Method
	Request  []byte              // encoded request message; the service may retain it
	Metadata []hpack.HeaderField // read-only
	State    any                 // owned by the service; it is preserved when the Call is reused
	Observer Observer            // may be set by the service

	conn     *serverConn
	header   *requestHeader
	deadline time.Time       // zero if there is none
	ctx      context.Context // nil until the service asks for it
	cancel   context.CancelFunc
	response outgoingMessage
	buf      []byte // buffer for the response
	closed   bool   // the stream is closed, so no response is needed
}

var serverCallPool = sync.Pool{New: func() any { return new(Call) }}

// Context returns a context like that of a grpc-go handler. It carries the call's deadline,
// metadata and peer, and is canceled when the stream closes. It is created on first use, so only
// calls that have to wait pay for it. [Service.Respond] must not call Context, because that would
// deadlock.
func (c *Call) Context() context.Context {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	if c.ctx != nil {
		return c.ctx
	}
	headers := metadata.MD{}
	for _, field := range c.Metadata {
		headers.Append(field.Name, field.Value)
	}
	ctx := metadata.NewIncomingContext(context.Background(), headers)
	ctx = grpcpeer.NewContext(ctx, &grpcpeer.Peer{Addr: c.RemoteAddr(), AuthInfo: c.conn.client})
	if c.deadline.IsZero() {
		c.ctx, c.cancel = context.WithCancel(ctx)
	} else {
		c.ctx, c.cancel = context.WithDeadline(ctx, c.deadline)
	}
	if c.closed {
		c.cancel()
	}
	return c.ctx
}

// RemoteAddr returns the address of the client.
func (c *Call) RemoteAddr() net.Addr { return c.conn.remoteAddr }

// UserAgent returns the call's user-agent header, which is not part of its Metadata.
func (c *Call) UserAgent() string { return c.header.userAgent }

// cost estimates the memory in bytes that a call holds until it has a response.
func (c *Call) cost() int { return 512 + c.header.size + len(c.Request) }

func (c *Call) expired(now time.Time) bool { return !c.deadline.IsZero() && !c.deadline.After(now) }

func (c *Call) pending() *outgoingMessage { return &c.response }

func (c *Call) release() {
	if c.Observer != nil {
		c.Observer.Release()
	}
	*c = Call{State: c.State, buf: c.buf}
	serverCallPool.Put(c)
}

// Finish signals that the response is ready, so that [Service.Respond] will be called. It may be
// called from any goroutine.
func (c *Call) Finish() {
	conn := c.conn
	conn.mu.Lock()
	defer conn.mu.Unlock()
	if conn.err != nil {
		conn.closeStream(c)
		c.release()
		return
	}
	conn.finished = append(conn.finished, c)
	if len(conn.calls) > 1 { // other calls may finish soon and share the write
		conn.flushAsync()
		return
	}
	conn.tryFlush()
}

// Limits mirrors the options of the grpc-go server that shares its connections with a Service. A
// field is zero if the server does not set that option.
type Limits struct {
	MaxRecvMsgSize       int // grpc.MaxRecvMsgSize
	MaxHeaderListSize    int // grpc.MaxHeaderListSize
	MaxConcurrentStreams int // grpc.MaxConcurrentStreams
}

// Credentials wraps inner so that a grpc-go server shares its connections with s. The handshake is
// the only hook where grpc-go exposes a connection together with the client's identity and accepts
// a replacement for it.
//
// The connections buffer what they read, so grpc.ReadBufferSize(0) saves the server a copy.
func Credentials(inner credentials.TransportCredentials, s Service, limits Limits) credentials.TransportCredentials {
	return sharedCredentials{TransportCredentials: inner, service: s, limits: limits}
}

type sharedCredentials struct {
	credentials.TransportCredentials

	service Service
	limits  Limits
}

// ServerHandshake implements credentials.TransportCredentials.
func (s sharedCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, client, err := s.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	c := newServerConn(conn, s.service, s.service.Methods(client), s.limits)
	c.client = client
	c.remoteAddr = conn.RemoteAddr()
	if conn == raw {
		c.rawConn, _ = raw.(syscall.Conn)
	}
	return c, client, nil
}

// Clone implements credentials.TransportCredentials.
func (s sharedCredentials) Clone() credentials.TransportCredentials { return s }
