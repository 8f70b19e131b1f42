package main

import (
	"errors"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/h2"
)

// connPool holds the same number of connections to each endpoint. A connection is dialed on first
// use. The pool is safe for concurrent use.
type connPool struct {
	byEndpoint [][]*h2.Client
	current    atomic.Int64  // index of the endpoint that callWithFailover uses
	next       atomic.Uint64 // round-robin counter
}

func newConnPool(endpoints []string, connsPerEndpoint int) *connPool {
	p := &connPool{byEndpoint: make([][]*h2.Client, len(endpoints))}
	for i, endpoint := range endpoints {
		for range max(connsPerEndpoint, 1) {
			p.byEndpoint[i] = append(p.byEndpoint[i], h2.NewClient(endpoint, nil))
		}
	}
	return p
}

// get returns one of the connections to an endpoint, in round-robin order.
func (p *connPool) get(endpoint int) *h2.Client {
	conns := p.byEndpoint[endpoint]
	if len(conns) == 1 {
		return conns[0]
	}
	return conns[p.next.Add(1)%uint64(len(conns))]
}

// callWithFailover makes one call to the current endpoint. If that node is unavailable or is not the
// leader, later calls go to the next endpoint.
func (p *connPool) callWithFailover(call func(*h2.Client) error) error {
	current := p.current.Load()
	err := call(p.get(int(current)))
	if code := status.Code(err); code == codes.Unavailable || code == codes.FailedPrecondition {
		p.current.CompareAndSwap(current, (current+1)%int64(len(p.byEndpoint)))
	}
	return err
}

func (p *connPool) Close() error {
	var errs []error
	for _, conns := range p.byEndpoint {
		for _, conn := range conns {
			errs = append(errs, conn.Close())
		}
	}
	return errors.Join(errs...)
}
