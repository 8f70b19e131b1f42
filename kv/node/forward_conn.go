package node

import (
	"context"
	"fmt"
	"math"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"raftlab/internal/dial"
	"raftlab/kv/client"
	"raftlab/kv/internal/replica"
	"raftlab/transport/auth"
)

const (
	// forwardWindow is the flow-control window of a forwarded RPC: the number of response bytes that
	// can arrive before this node starts reading them.
	forwardWindow = 64 << 10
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

// forwardConn is a connection to the client port of another node.
type forwardConn struct {
	*grpc.ClientConn

	rpcs int // number of RPCs in flight; guarded by forwarder.mu
}

// forwardRPC is an RPC on a forwardConn.
type forwardRPC struct {
	grpc.ClientStream

	release func() // ends the RPC; must be called exactly once
}

// startRPC starts an RPC to another node on behalf of the client that ctx belongs to.
func (f *forwarder) startRPC(
	ctx context.Context, nodeID uint64, address string, desc *grpc.StreamDesc, method string,
) (*forwardRPC, error) {
	key := connKey{
		nodeID:    nodeID,
		address:   address,
		anonymous: f.n.cfg.ClientAuth == clientAuthOff && auth.IdentityFromContext(ctx) == auth.Identity{},
	}
	if addr := remoteAddr(ctx); desc.ServerStreams && addr != nil {
		key.clientAddr = addr.String()
	}
	conn, err := f.acquireConn(key)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancel(metadata.NewOutgoingContext(ctx, metadata.Pairs(
		dial.ClusterHeader, fmt.Sprintf("%016x", f.n.member.ClusterID()),
		dial.NoForwardHeader, "1",
	)))
	rpc := &forwardRPC{
		release: func() {
			cancel()
			f.releaseConn(key, conn)
		},
	}
	if rpc.ClientStream, err = conn.NewStream(ctx, desc, method); err != nil {
		rpc.release()
		return nil, err
	}
	return rpc, nil
}

// acquireConn returns a connection that can carry another RPC, and creates one if necessary.
func (f *forwarder) acquireConn(key connKey) (*forwardConn, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.conns == nil {
		return nil, replica.ErrStopped
	}
	for _, conn := range f.conns[key] {
		if conn.rpcs < client.MaxCallsPerConn {
			conn.rpcs++
			return conn, nil
		}
	}

	conn, err := f.newConn(key)
	if err != nil {
		return nil, err
	}
	conn.rpcs++
	f.conns[key] = append(f.conns[key], conn)
	return conn, nil
}

// releaseConn undoes acquireConn. A dedicated connection is closed if it stays idle.
func (f *forwarder) releaseConn(key connKey, conn *forwardConn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	conn.rpcs--
	if conn.rpcs == 0 && key.clientAddr != "" {
		time.AfterFunc(dedicatedConnLinger, func() { f.closeIfIdle(key, conn) })
	}
}

func (f *forwarder) closeIfIdle(key connKey, conn *forwardConn) {
	if f.removeIfIdle(key, conn) {
		_ = conn.Close() // fails only if it is already closed
	}
}

func (f *forwarder) removeIfIdle(key connKey, conn *forwardConn) (removed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := slices.Index(f.conns[key], conn)
	if i < 0 || conn.rpcs > 0 {
		return false
	}
	f.conns[key] = slices.Delete(f.conns[key], i, i+1)
	if len(f.conns[key]) == 0 {
		delete(f.conns, key)
	}
	return true
}

func (f *forwarder) newConn(key connKey) (*forwardConn, error) {
	options := append(f.n.dialer.options(key.nodeID),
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
		// Close an idle connection before the other node does, which could race with a new request.
		grpc.WithIdleTimeout(clientIdleTimeout/2),
	)
	if key.anonymous {
		options = append(options, f.n.certificate.AnonymousDialOption(key.nodeID))
	}

	conn, err := dial.To(key.address, options...)
	if err != nil {
		return nil, err
	}
	return &forwardConn{ClientConn: conn}, nil
}

// remoteAddr returns the address of the client that made a request, or nil if it is unknown.
func remoteAddr(ctx context.Context) net.Addr {
	if p, ok := peer.FromContext(ctx); ok {
		return p.Addr
	}
	return nil
}
