package inflight

import (
	"bufio"
	"context"
	"io"
	"net"
	"runtime"
	"sync"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
)

// readBufferSize is the size in bytes of a connection's read buffer. It is grpc-go's default.
const readBufferSize = 32 << 10

// ConnOf returns the account of the connection with the given remote address, or nil if it has
// none. The address must return it from a ConnState method, as those of package listener do.
func ConnOf(addr net.Addr) *Conn {
	if addr, ok := addr.(interface{ ConnState() io.Closer }); ok {
		conn, _ := addr.ConnState().(*Conn)
		return conn
	}
	return nil
}

// Credentials wraps inner so that the frames of a gRPC server's connections are observed, after
// decryption. The server must call [BeginRPC] from its tap handle, and must have
// grpc.ReadBufferSize(0), so that the last frame it has read is the one that it is handling. In
// return, the connections buffer what they read.
func Credentials(inner credentials.TransportCredentials) credentials.TransportCredentials {
	return meteredCredentials{TransportCredentials: inner}
}

type meteredCredentials struct {
	credentials.TransportCredentials
}

// ServerHandshake implements credentials.TransportCredentials.
func (c meteredCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, client, err := c.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	m := &meteredConn{
		Conn:     conn,
		account:  ConnOf(raw.RemoteAddr()),
		reader:   bufio.NewReaderSize(conn, readBufferSize),
		incoming: frameScanner{skip: len(http2.ClientPreface)},
		rpcs:     map[uint32]*rpc{},
	}
	return m, client, nil
}

// Clone implements credentials.TransportCredentials.
func (c meteredCredentials) Clone() credentials.TransportCredentials { return c }

// meteredConn is a client's connection as grpc-go sees it. It ends the call of an RPC when the
// stream closes on the wire, which may be long after the handler has returned.
type meteredConn struct {
	net.Conn

	account *Conn
	reader  *bufio.Reader

	// These fields belong to the goroutine that calls Read.
	incoming    frameScanner
	lastHeaders framePart // the last HEADERS frame
	rejected    bool      // an RPC was rejected since the last Read

	outgoing frameScanner // belongs to the goroutine that calls Write

	mu   sync.Mutex
	rpcs map[uint32]*rpc // by stream ID; nil after Close
}

// meteredAddr is the remote address of a meteredConn, which is all that grpc-go exposes about it.
type meteredAddr struct {
	net.Addr

	conn *meteredConn
}

// RemoteAddr implements net.Conn.
func (m *meteredConn) RemoteAddr() net.Addr { return meteredAddr{Addr: m.Conn.RemoteAddr(), conn: m} }

// RemoteAddr returns the remote address of the RPC that ctx belongs to, as its listener reported it.
// It returns nil unless the server has [Credentials].
func RemoteAddr(ctx context.Context) net.Addr {
	client, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}
	addr, _ := client.Addr.(meteredAddr)
	return addr.Addr
}

// Read implements net.Conn.
func (m *meteredConn) Read(p []byte) (int, error) {
	if m.rejected {
		// Otherwise each connection with a backlog of doomed RPCs would run for a whole time slice, and
		// a few hundred of them would delay all other goroutines by seconds.
		m.rejected = false
		runtime.Gosched()
	}
	n, err := m.reader.Read(p)
	m.incoming.scan(p[:n], m.onIncoming)
	return n, err
}

func (m *meteredConn) onIncoming(part framePart) {
	switch {
	case part.kind == http2.FrameRSTStream:
		m.end(part.streamID)
	case part.kind == http2.FrameHeaders:
		m.lastHeaders = part
	case len(part.data) > 0 || part.endsStream:
		if r := m.lookup(part.streamID); r != nil {
			r.onRequestData(part)
		}
	}
}

// Write implements net.Conn.
func (m *meteredConn) Write(p []byte) (int, error) {
	if m.account != nil && len(p) >= m.account.limiter.cfg.WriteBuffer {
		m.account.limiter.fullWriteBuffers.Add(1)
	}
	n, err := m.Conn.Write(p)
	m.outgoing.scan(p[:n], m.onOutgoing)
	return n, err
}

func (m *meteredConn) onOutgoing(part framePart) {
	switch {
	case part.kind == http2.FrameRSTStream || part.endsStream:
		m.end(part.streamID)
	case len(part.data) > 0:
		if r := m.lookup(part.streamID); r != nil && r.kind != Unmetered {
			r.Sent()
			r.outgoing.scan(part.data, func(messagePrefix) {}, r.releaseSent)
		}
	}
}

func (m *meteredConn) lookup(streamID uint32) *rpc {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rpcs[streamID]
}

func (m *meteredConn) end(streamID uint32) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r := m.rpcs[streamID]; r != nil {
		r.End()
		delete(m.rpcs, streamID)
	}
}

// Close implements net.Conn.
func (m *meteredConn) Close() error {
	m.mu.Lock()
	for _, r := range m.rpcs {
		r.End()
	}
	m.rpcs = nil
	m.mu.Unlock()
	return m.Conn.Close()
}

// RPCKind says how the handler of an RPC receives its requests.
type RPCKind int

// The kinds of RPCs.
const (
	Unmetered RPCKind = iota // without [Receive], so only the state of the call counts
	Unary                    // one request, through Receive
	Streaming                // any number of requests, through Receive
)

// rpc is the call of a grpc-go stream. It is also the stream's context, which saves an allocation.
type rpc struct {
	Call
	context.Context

	kind     RPCKind
	incoming messageScanner // belongs to the goroutine that reads the connection
	outgoing messageScanner // belongs to the goroutine that writes it

	// These fields are guarded by mu.
	announced  []messagePrefix // requests that have begun to arrive, and that Receive has not seen
	halfClosed bool            // the client sends no more requests
	changed    chan struct{}   // closed when one of the above changes; nil if no one is waiting

	// The first element of announced and of sending, so that a unary RPC allocates neither.
	firstRequest  [1]messagePrefix
	firstResponse [1]Reservation
}

type rpcKey struct{}

// Value implements context.Context.
func (r *rpc) Value(key any) any {
	switch key.(type) {
	case rpcKey:
		return r
	case callKey:
		return &r.Call
	}
	return r.Context.Value(key)
}

// BeginRPC begins the call of the RPC that a tap handle was called for, and returns a context that
// carries it. The call ends by itself. If there is no room, BeginRPC returns [ErrOverloaded].
func BeginRPC(ctx context.Context, kind RPCKind) (context.Context, error) {
	client, _ := peer.FromContext(ctx)
	m := client.Addr.(meteredAddr).conn
	if m.account == nil {
		return ctx, nil
	}
	r := &rpc{Context: ctx, kind: kind, halfClosed: m.lastHeaders.endsStream}
	r.announced = r.firstRequest[:0]
	r.sending = r.firstResponse[:0]
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.rpcs == nil {
		return ctx, context.Canceled
	}
	if err := r.Begin(m.account, CallBytes); err != nil {
		m.rejected = true
		return ctx, err
	}
	if l := m.account.limiter; l.used.Load() > l.cfg.StreamWorkers*CallBytes {
		l.beyondWorkers.Add(1)
	}
	m.rpcs[m.lastHeaders.streamID] = r
	return r, nil
}

func (r *rpc) onRequestData(part framePart) {
	if r.kind == Unmetered {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.advanceTransfer(requests)
	r.incoming.scan(part.data, func(prefix messagePrefix) { r.announced = append(r.announced, prefix) }, func() {})
	r.halfClosed = r.halfClosed || part.endsStream
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
}

// nextPrefix waits until the next request begins to arrive. The result is zero if none will.
func (r *rpc) nextPrefix(ctx context.Context) (prefix messagePrefix) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.announced) == 0 && !r.halfClosed && ctx.Err() == nil {
		changed := make(chan struct{})
		r.changed = changed
		r.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		r.mu.Lock()
	}
	if len(r.announced) > 0 {
		prefix = r.announced[0]
		r.announced = r.announced[1:]
	}
	return prefix
}

// Receive waits for the next request of the RPC that ctx belongs to, reserves its size and then
// calls receive, which must read it from grpc-go. A compressed request counts as one of the maximum
// size, so the caller should resize the reservation once it has decoded the request.
//
// The error is that of receive, that of ctx, or [ErrOverloaded] if the request would have to wait
// and there is no room for the part that the client can send in the meantime.
func Receive(ctx context.Context, receive func() error) (Reservation, error) {
	r, _ := ctx.Value(rpcKey{}).(*rpc)
	if r == nil {
		return Reservation{}, receive()
	}
	cfg := r.conn.limiter.cfg
	var prefix messagePrefix
	buffered := cfg.StreamWindow
	if r.kind == Streaming { // it may be idle for any length of time
		prefix = r.nextPrefix(ctx)
	} else {
		_ = r.awaitClient(func() error {
			prefix = r.nextPrefix(ctx)
			return nil
		})
		buffered = min(buffered, int64(prefix.size))
	}

	size := int64(prefix.size)
	r.conn.limiter.countRequest(size)
	switch {
	case size > cfg.MaxRequestSize: // grpc-go rejects it without reading it
		size = 0
	case prefix.compressed:
		size = cfg.MaxRequestSize
	case r.kind == Unary && size <= SmallSize: // included in CallBytes
		size = 0
	}
	reserved, err := r.reserve(ctx, requests, size, buffered)
	if err != nil {
		return reserved, err
	}
	return reserved, r.awaitClient(receive)
}
