// Package grpcpool connects the load generator to gRPC servers other than raftkv. Its connections
// have the windows, the buffer sizes and the buffer pool of raftkv's Go client, so that a comparison
// of stores is not one of client settings.
package grpcpool

import (
	"errors"
	"math"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"

	"raftlab/internal/bufpool"
	"raftlab/internal/dial"
)

const (
	windowSize   = 16 << 20
	ioBufferSize = 256 << 10
	// reconnectDelay is constant. By default, grpc-go backs off from 1s to 120s, which would count as
	// the server's downtime.
	reconnectDelay = 50 * time.Millisecond
	connectTimeout = 2 * time.Second
	// keepaliveTime is how long a server with calls in flight may be silent before it gets a ping, and
	// how long it then has to respond.
	keepaliveTime = 10 * time.Second
)

// Pool is a fixed number of connections to one server. Each is dialed by its first call, and
// reconnects by itself. A Pool is safe for concurrent use.
//
// A call is sent a second time only if the server has excluded the first when it closed the
// connection gracefully; see [dial.AtMostOnce].
type Pool struct {
	conns []*grpc.ClientConn
	next  atomic.Uint64
}

// New returns a pool of size connections, at least one, without doing any I/O. They are plaintext
// unless options say otherwise. The caller must close the pool.
func New(address string, size int, options ...grpc.DialOption) (*Pool, error) {
	options = slices.Concat(defaultOptions(), dial.AtMostOnce(), options)
	p := new(Pool)
	for range max(size, 1) {
		conn, err := dial.To(url.PathEscape(address), options...) // grpc-go parses it as part of a URL
		if err != nil {
			return nil, errors.Join(err, p.Close())
		}
		p.conns = append(p.conns, conn)
	}
	return p, nil
}

func defaultOptions() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithDisableServiceConfig(),
		grpc.WithIdleTimeout(0),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
		grpc.WithStaticStreamWindowSize(windowSize),
		grpc.WithStaticConnWindowSize(windowSize),
		grpc.WithReadBufferSize(ioBufferSize),
		grpc.WithWriteBufferSize(ioBufferSize),
		experimental.WithBufferPool(bufpool.Shared),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: reconnectDelay, Multiplier: 1, MaxDelay: reconnectDelay},
			MinConnectTimeout: connectTimeout,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: keepaliveTime, Timeout: keepaliveTime}),
	}
}

// Next returns the connection for a call, in round-robin order.
func (p *Pool) Next() *grpc.ClientConn {
	return p.conns[p.next.Add(1)%uint64(len(p.conns))]
}

// Close closes the connections, which fails the calls in flight.
func (p *Pool) Close() error {
	var errs []error
	for _, conn := range p.conns {
		errs = append(errs, conn.Close())
	}
	return errors.Join(errs...)
}
