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

// MaxRequestSize is the size in bytes of the largest requests that a Service gets. grpc-go takes larger ones.
const MaxRequestSize = maxFrameSize - messageHeaderSize

// Service answers calls. No method may block. Several connections use it at a time. A call that is canceled or
// past its deadline is not begun. If that happens later, the call ends at once, and Answer is not called for it.
type Service interface {
	// Methods returns the methods to answer for a client, as /package.Service/Method. It is called once
	// for each connection.
	Methods(client credentials.AuthInfo) []string
	// Begin begins calls that came together, and must not keep the slice. Finish has to be called once for
	// each.
	Begin([]*Call)
	// Respond returns the answer to a finished call, or an error with a gRPC status. The encoded message is
	// appended to head; if it ends with many bytes that need no copy, they are tail.
	Respond(c *Call, head []byte) (message, tail []byte, err error)
}

// ErrDeferred is returned by Service.Respond to postpone a response. The service must then call Finish once more, on
// another goroutine. Call.Request is nil from then on.
var ErrDeferred = errors.New("the response is postponed")

// Observer follows a response until the client has it. Its methods must not block.
type Observer interface {
	// Progress reports that a part of the response was sent and that more remains.
	Progress()
	// Release is called once, after Finish, when the response was sent or will never be.
	Release()
}

// Ordered is a Service that needs the calls of a connection in the order in which they were sent. grpc-go runs each
// call on its own goroutine, so it never gets the periodic call that shows it that the connection is in use. The
// server must therefore not set MaxConnectionIdle.
type Ordered interface {
	Service
	Ordered()
}

// Handlers is a Service of functions that answer at once, by method. They return the encoded answer, which
// must not change afterwards, or an error with a gRPC status. Any client may call them.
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

// Call is a unary call. Its memory is used again after the answer.
type Call struct {
	Method   string
	Request  []byte              // encoded; the service may keep it
	Metadata []hpack.HeaderField // read-only
	State    any                 // of the service; the next user of the memory finds it
	Client   credentials.AuthInfo
	Observer Observer // may be set by the service

	conn     *serverConn
	header   *requestHeader
	deadline time.Time       // zero if there is none
	ctx      context.Context // nil until the service asks for it
	cancel   context.CancelFunc
	response outgoingMessage
	buf      []byte // of the answer
	closed   bool   // nobody waits for it any more
}

var serverCallPool = sync.Pool{New: func() any { return new(Call) }}

// Context returns a context like that of a grpc-go handler. It has the call's deadline, metadata and peer, and ends
// with the call. It is made on first use, so only calls that have to wait pay for it. Service.Respond must not call
// Context.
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
	ctx = grpcpeer.NewContext(ctx, &grpcpeer.Peer{Addr: c.RemoteAddr(), AuthInfo: c.Client})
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
func (c *Call) RemoteAddr() net.Addr { return c.conn.RemoteAddr() }

// cost returns the bytes that a call uses until it is answered, about.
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

// Finish says that the service has the answer. Any goroutine may call it.
func (c *Call) Finish() {
	x := c.conn
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.err != nil {
		x.closeStream(c)
		c.release()
		return
	}
	x.finished = append(x.finished, c)
	if len(x.calls) > 1 { // others may finish now, too
		x.flushAsync()
		return
	}
	x.tryFlush()
}

// Limits repeat the options of the grpc-go server that shares its connections with a Service. A zero field stands for
// a server without that option.
type Limits struct {
	MaxRecvMsgSize       int // grpc.MaxRecvMsgSize
	MaxHeaderListSize    int // grpc.MaxHeaderListSize
	MaxConcurrentStreams int // grpc.MaxConcurrentStreams
}

// Credentials returns credentials that let grpc-go's server share its connections with a service. The
// handshake is the one place where grpc-go hands out a connection with its client's identity, and takes
// another for it.
func Credentials(inner credentials.TransportCredentials, s Service, limits Limits) credentials.TransportCredentials {
	return sharedCredentials{inner, s, limits}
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
	if conn == raw {
		c.rawConn, _ = raw.(syscall.Conn)
	}
	return c, client, nil
}

// Clone implements credentials.TransportCredentials.
func (s sharedCredentials) Clone() credentials.TransportCredentials { return s }
