package main

import (
	"errors"
	"math"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc"

	"raftlab/internal/bufpool"
	"raftlab/internal/dial"
)

// dialGRPC returns a connection with the windows, the buffers and the codec of raftkv's Go client, so
// that a comparison of stores is not one of client settings. It is dialed by its first call.
func dialGRPC(endpoint string) (*grpc.ClientConn, error) {
	const (
		windowSize   = 16 << 20
		ioBufferSize = 256 << 10
	)
	options := []grpc.DialOption{
		grpc.WithDisableServiceConfig(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
		grpc.WithStaticStreamWindowSize(windowSize),
		grpc.WithStaticConnWindowSize(windowSize),
		grpc.WithReadBufferSize(ioBufferSize),
		grpc.WithWriteBufferSize(ioBufferSize),
	}
	return dial.To(endpoint, slices.Concat(options, dial.AtMostOnce(), bufpool.DialOptions())...)
}

// findGRPCLeader returns the index of the first endpoint for which isLeader returns true.
func findGRPCLeader(endpoints []string, isLeader func(*grpc.ClientConn) (bool, error)) (int, error) {
	for i, endpoint := range endpoints {
		conn, err := dialGRPC(endpoint)
		if err != nil {
			return 0, err
		}
		found, err := isLeader(conn)
		if err := errors.Join(err, conn.Close()); found || err != nil {
			return i, err
		}
	}
	return 0, errNoLeader
}

// roundRobin hands out its items in turn. Its method is safe for concurrent use.
type roundRobin[T any] struct {
	items []T
	calls atomic.Uint64
}

func (r *roundRobin[T]) next() T { return r.items[r.calls.Add(1)%uint64(len(r.items))] }

// connPool holds the same number of gRPC connections to each node, with a client stub for each.
type connPool[Stub any] struct {
	nodes []roundRobin[Stub]
	conns []*grpc.ClientConn
}

func newConnPool[Stub any](
	endpoints []string, connsPerNode int, newStub func(grpc.ClientConnInterface) Stub,
) (*connPool[Stub], error) {
	p := &connPool[Stub]{nodes: make([]roundRobin[Stub], len(endpoints))}
	for i, endpoint := range endpoints {
		for range connsPerNode {
			conn, err := dialGRPC(endpoint)
			if err != nil {
				return nil, errors.Join(err, p.Close())
			}
			p.conns = append(p.conns, conn)
			p.nodes[i].items = append(p.nodes[i].items, newStub(conn))
		}
	}
	return p, nil
}

func (p *connPool[Stub]) Close() error {
	var errs []error
	for _, conn := range p.conns {
		errs = append(errs, conn.Close())
	}
	return errors.Join(errs...)
}
