package forward

import (
	"math"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"

	"raftlab/internal/bufpool"
	"raftlab/internal/dial"
	"raftlab/kv/client"
	"raftlab/kv/internal/replica"
)

const (
	// streamWindow is the flow-control window of a forwarded RPC: the number of response bytes that
	// can arrive before this node starts reading them.
	streamWindow = 64 << 10
	// dedicatedConnLinger is how long a connection that is dedicated to one client stays open for that
	// client's next stream.
	dedicatedConnLinger = time.Second
)

// connKey identifies the pool of connections that a forwarded request may use.
type connKey struct {
	nodeID  uint64
	address string
	// anonymous is set if the client presented no certificate. The connection then presents none
	// either.
	anonymous bool
	// clientAddr is the client's remote address for a stream, and empty for a unary RPC. Streams get
	// dedicated connections because this node reads their responses only as fast as the client does,
	// whereas it reads a unary response immediately. The leader closes a connection on which responses
	// stay unread, and that must not affect other clients.
	clientAddr string
}

// pooledConn is a connection to the client port of another node.
type pooledConn struct {
	*grpc.ClientConn

	rpcs int // number of RPCs in flight; guarded by connPool.mu
}

// connPool holds the connections to other nodes. It is safe for concurrent use.
type connPool struct {
	dial func(connKey) (*grpc.ClientConn, error) // doesn't block

	mu    sync.Mutex
	conns map[connKey][]*pooledConn // nil after close
}

func newConnPool(dial func(connKey) (*grpc.ClientConn, error)) *connPool {
	return &connPool{dial: dial, conns: map[connKey][]*pooledConn{}}
}

// acquire returns a connection that can carry another RPC, and creates one if necessary.
func (p *connPool) acquire(key connKey) (*pooledConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conns == nil {
		return nil, replica.ErrStopped
	}
	for _, conn := range p.conns[key] {
		if conn.rpcs < client.MaxCallsPerConn {
			conn.rpcs++
			return conn, nil
		}
	}

	dialed, err := p.dial(key)
	if err != nil {
		return nil, err
	}
	conn := &pooledConn{ClientConn: dialed, rpcs: 1}
	p.conns[key] = append(p.conns[key], conn)
	return conn, nil
}

// release undoes acquire. A dedicated connection is closed if it stays idle.
func (p *connPool) release(key connKey, conn *pooledConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	conn.rpcs--
	if conn.rpcs == 0 && key.clientAddr != "" {
		time.AfterFunc(dedicatedConnLinger, func() { p.closeIfIdle(key, conn) })
	}
}

func (p *connPool) closeIfIdle(key connKey, conn *pooledConn) {
	if p.removeIfIdle(key, conn) {
		_ = conn.Close() // fails only if it is already closed
	}
}

func (p *connPool) removeIfIdle(key connKey, conn *pooledConn) (removed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.Index(p.conns[key], conn)
	if i < 0 || conn.rpcs > 0 {
		return false
	}
	p.conns[key] = slices.Delete(p.conns[key], i, i+1)
	if len(p.conns[key]) == 0 {
		delete(p.conns, key)
	}
	return true
}

// close closes all connections.
func (p *connPool) close() {
	p.mu.Lock()
	all := p.conns
	p.conns = nil
	p.mu.Unlock()

	for _, conns := range all {
		for _, conn := range conns {
			_ = conn.Close() // fails only if it is already closed
		}
	}
}

// dial creates a connection for the pool with the given key.
func (cfg Config) dial(key connKey) (*grpc.ClientConn, error) {
	options := append(cfg.DialOptions(key.nodeID),
		grpc.WithDisableServiceConfig(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)), // the other node limits its responses
		grpc.WithStaticStreamWindowSize(streamWindow),
		grpc.WithStaticConnWindowSize(client.MaxCallsPerConn*streamWindow),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, MaxDelay: time.Second},
			MinConnectTimeout: 2 * time.Second,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}),
		// Close an idle connection before the other node does, which could race with a new request.
		grpc.WithIdleTimeout(cfg.IdleTimeout/2),
	)
	options = slices.Concat(options, dial.AtMostOnce(), bufpool.DialOptions())
	if key.anonymous {
		options = append(options, cfg.AnonymousDialOption(key.nodeID))
	}
	return dial.To(key.address, options...)
}
