package node

import (
	"context"
	"fmt"
	"math"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"

	"raftlab/internal/dial"
	"raftlab/kv/client"
	"raftlab/kv/internal/replica"
	"raftlab/transport/auth"
)

const (
	// forwardWindow is the number of bytes of a forwarded response that arrive before this node reads it.
	forwardWindow = 64 << 10
	// linkLinger is how long a client's own link stays open for that client's next stream.
	linkLinger = time.Second
)

// route identifies the links that a forwarded request may use.
type route struct {
	node      uint64
	address   string
	anonymous bool // the client presented no certificate, so the connection presents none
	// client is the address of the client's connection for a stream, and empty for a unary RPC. This node reads a unary
	// response at once, but those of a stream only as fast as the client does. A leader closes a connection that leaves
	// responses unread, so other clients must not depend on that connection.
	client string
}

// forwardConn is a connection to the client port of another node.
type forwardConn struct {
	conn    *grpc.ClientConn
	backlog *backlog
	rpcs    int // in flight; forwarder.mu guards it
}

// linkRPC is an RPC on a link.
type linkRPC struct {
	grpc.ClientStream

	backlog *backlog // of the link
	release func()   // ends the RPC; it must be called exactly once
}

// open starts an RPC to a node on behalf of the client of ctx.
func (f *forwarder) open(
	ctx context.Context, node uint64, address string, kind *grpc.StreamDesc, method string,
) (*linkRPC, error) {
	to := route{node: node, address: address}
	to.anonymous = f.n.cfg.ClientAuth == clientAuthOff && auth.IdentityFromContext(ctx) == auth.Identity{}
	if from := clientOf(ctx); kind.ServerStreams && from != nil {
		to.client = from.String()
	}
	l, err := f.acquire(to)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(metadata.NewOutgoingContext(ctx, metadata.Pairs(
		dial.ClusterHeader, fmt.Sprintf("%016x", f.n.clusterID()),
		dial.NoForwardHeader, "1",
	)))
	rpc := &linkRPC{backlog: l.backlog, release: func() {
		cancel()
		f.release(to, l)
	}}
	if rpc.ClientStream, err = l.conn.NewStream(ctx, kind, method); err != nil {
		rpc.release()
		return nil, err
	}
	return rpc, nil
}

// acquire returns a link that has room for another RPC.
func (f *forwarder) acquire(to route) (*forwardConn, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.conns == nil {
		return nil, replica.ErrStopped
	}
	i := slices.IndexFunc(f.conns[to], func(l *forwardConn) bool { return l.rpcs < client.MaxCallsPerConn })
	if i < 0 {
		l, err := f.newLink(to)
		if err != nil {
			return nil, err
		}
		i = len(f.conns[to])
		f.conns[to] = append(f.conns[to], l)
	}
	l := f.conns[to][i]
	l.rpcs++
	return l, nil
}

// release undoes acquire.
func (f *forwarder) release(to route, l *forwardConn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l.rpcs--
	if l.rpcs == 0 && to.client != "" {
		time.AfterFunc(linkLinger, func() {
			if f.removeIfUnused(to, l) {
				_ = l.conn.Close() // fails only if it is already closed
			}
		})
	}
}

func (f *forwarder) removeIfUnused(to route, l *forwardConn) (removed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := slices.Index(f.conns[to], l)
	if i < 0 || l.rpcs > 0 {
		return false
	}
	f.conns[to] = slices.Delete(f.conns[to], i, i+1)
	if len(f.conns[to]) == 0 {
		delete(f.conns, to)
	}
	return true
}

func (f *forwarder) newLink(to route) (*forwardConn, error) {
	options := append(f.n.dialOptions(to.node),
		grpc.WithDisableServiceConfig(),
		grpc.WithDisableRetry(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)), // the other node limits its responses
		grpc.WithStaticStreamWindowSize(forwardWindow),
		grpc.WithStaticConnWindowSize(client.MaxCallsPerConn*forwardWindow),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, MaxDelay: time.Second},
			MinConnectTimeout: 2 * time.Second,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}),
		grpc.WithIdleTimeout(clientIdle/2), // before the other node closes the connection under a new request
	)
	if to.anonymous {
		options = append(options, f.n.certificate.AnonymousDialOption(to.node))
	}
	waiting := newBacklog(f.n.kv.budget.limit)
	if to.client != "" {
		options = append(options, grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := f.n.dialClientPort(ctx, address)
			if err != nil {
				return nil, err
			}
			return pacedConn{Conn: conn, backlog: waiting}, nil
		}))
	}
	conn, err := dial.To(to.address, options...)
	if err != nil {
		return nil, err
	}
	return &forwardConn{conn: conn, backlog: waiting}, nil
}

// backlog counts the bytes of the responses that have arrived on a link and wait for their turn to be sent to the
// client. Flow control alone would let each of a client's streams hold a whole response of any size.
type backlog struct {
	limit int64

	mu     sync.Mutex
	shrunk sync.Cond
	bytes  int64
}

func newBacklog(limit int64) *backlog {
	b := &backlog{limit: limit}
	b.shrunk.L = &b.mu
	return b
}

// add adds bytes, which may be negative.
func (b *backlog) add(bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytes += bytes
	if b.bytes <= b.limit {
		b.shrunk.Broadcast()
	}
}

// wait waits until the backlog is within its limit. That happens at the latest when the client's streams end.
func (b *backlog) wait() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.bytes > b.limit {
		b.shrunk.Wait()
	}
}

// pacedConn reads nothing while its backlog exceeds the limit.
type pacedConn struct {
	net.Conn

	backlog *backlog
}

// Read implements net.Conn.
func (c pacedConn) Read(p []byte) (int, error) {
	c.backlog.wait()
	return c.Conn.Read(p)
}
