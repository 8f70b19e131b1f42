package h2

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"syscall"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// RequestMax is the size in bytes of the largest requests that a Service gets. grpc-go takes larger ones.
const RequestMax = frameMax - messagePrefix

// Service answers calls. No method may block. Several connections use it at a time. Deadlines are not its concern:
// a client ends its call by itself.
type Service interface {
	// Methods returns the methods to answer for a client, as /package.Service/Method. It is called once
	// for each connection.
	Methods(client credentials.AuthInfo) []string
	// Begin begins calls that came together, and must not keep the slice. Finish has to be called once for
	// each.
	Begin([]*Call)
	// Answer returns the answer to a finished call, or an error with a gRPC status. The encoded message is
	// appended to head; if it ends with many bytes that need no copy, they are tail.
	Answer(c *Call, head []byte) (message, tail []byte, err error)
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

// Unary makes a handler from a method as grpc-go's generated code wants it. Its context is empty.
func Unary[Request, Response proto.Message](method func(context.Context, Request) (Response, error)) func(*Call) ([]byte, error) {
	return func(c *Call) ([]byte, error) {
		var kind Request
		req := kind.ProtoReflect().New().Interface().(Request)
		if err := proto.Unmarshal(c.Request, req); err != nil {
			return nil, status.Errorf(codes.Internal, "the request is not valid: %v", err)
		}
		resp, err := method(context.Background(), req)
		if err != nil {
			return nil, err
		}
		return proto.Marshal(resp)
	}
}

// Methods implements Service.
func (h Handlers) Methods(credentials.AuthInfo) []string { return slices.Collect(maps.Keys(h)) }

// Begin implements Service.
func (h Handlers) Begin(calls []*Call) {
	for _, c := range calls {
		c.Finish()
	}
}

// Answer implements Service.
func (h Handlers) Answer(c *Call, head []byte) (message, tail []byte, err error) {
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

	conn   *serverConn
	header *request
	answer outgoing
	memory []byte // of the answer
	ended  bool   // nobody waits for it any more
}

var served = sync.Pool{New: func() any { return new(Call) }}

// cost returns the bytes that a call uses until it is answered, about.
func (c *Call) cost() int { return 512 + len(c.Request) }

func (c *Call) release() {
	*c = Call{State: c.State, memory: c.memory}
	served.Put(c)
}

// Finish says that the service has the answer. Any goroutine may call it.
func (c *Call) Finish() {
	x := c.conn
	x.mu.Lock()
	defer x.mu.Unlock()
	x.done = append(x.done, c)
	if len(x.calls) > 1 { // others may finish now, too
		x.write()
		return
	}
	x.writeNow()
}

// Credentials returns credentials that let grpc-go's server share its connections with a service. The
// handshake is the one place where grpc-go hands out a connection with its client's identity, and takes
// another for it: users need no port, listener or server of their own.
func Credentials(inner credentials.TransportCredentials, s Service) credentials.TransportCredentials {
	return shared{inner, s}
}

type shared struct {
	credentials.TransportCredentials

	service Service
}

// ServerHandshake implements credentials.TransportCredentials.
func (s shared) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, client, err := s.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	c := newServerConn(conn, s.service, s.service.Methods(client))
	c.client = client
	if conn == raw {
		c.plain, _ = raw.(syscall.Conn)
	}
	return c, client, nil
}

// Clone implements credentials.TransportCredentials.
func (s shared) Clone() credentials.TransportCredentials { return s }

// request has the header fields of a call.
type request struct {
	fields   []hpack.HeaderField // all
	method   string              // empty if the call is for grpc-go
	metadata []hpack.HeaderField
}

// request parses the header fields of a call.
func (c *serverConn) request(fields []hpack.HeaderField) *request {
	r := &request{fields: fields}
	plain := true
	for _, f := range fields {
		switch f.Name {
		case ":path":
			r.method = f.Value
		case ":method":
			plain = plain && f.Value == "POST"
		case "content-type":
			plain = plain && f.Value == "application/grpc"
		case "grpc-encoding":
			plain = plain && f.Value == "identity"
		case ":scheme", ":authority", "te", "user-agent", "grpc-accept-encoding", "grpc-timeout":
		default:
			r.metadata = append(r.metadata, f)
		}
	}
	if !plain || !slices.Contains(c.methods, r.method) {
		r.method = ""
	}
	return r
}
