package main

import (
	"crypto/tls"
	"errors"
	"sync/atomic"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/h2"
)

// grpcEndpoint says how to reach a gRPC server.
type grpcEndpoint struct {
	address string      // host:port
	tls     *tls.Config // nil for plain text
}

// conns has the same number of connections to each endpoint. Each is dialed by its first call.
type conns struct {
	byEndpoint [][]*h2.Client
	at         atomic.Int64 // index of the endpoint that calls go to
	turn       atomic.Uint64
}

func connectAll(endpoints []grpcEndpoint, perEndpoint int, header ...hpack.HeaderField) *conns {
	c := &conns{byEndpoint: make([][]*h2.Client, len(endpoints))}
	for i, endpoint := range endpoints {
		for range max(perEndpoint, 1) {
			c.byEndpoint[i] = append(c.byEndpoint[i], h2.NewClient(endpoint.address, endpoint.tls, header...))
		}
	}
	return c
}

// to returns the connections to an endpoint in turn.
func (c *conns) to(endpoint int) *h2.Client {
	all := c.byEndpoint[endpoint]
	if len(all) == 1 {
		return all[0]
	}
	return all[c.turn.Add(1)%uint64(len(all))]
}

// follow makes a call. If that node is gone or doesn't lead, the next call goes to the next endpoint.
func (c *conns) follow(do func(*h2.Client) error) error {
	at := c.at.Load()
	err := do(c.to(int(at)))
	if code := status.Code(err); code == codes.Unavailable || code == codes.FailedPrecondition {
		c.at.CompareAndSwap(at, (at+1)%int64(len(c.byEndpoint)))
	}
	return err
}

// spread sends a call that is safe to repeat to all endpoints in turn, and skips those that are unavailable.
func (c *conns) spread(do func(*h2.Client) error) (err error) {
	turn := c.turn.Add(1)
	endpoints := uint64(len(c.byEndpoint))
	for i := range endpoints {
		all := c.byEndpoint[(turn+i)%endpoints]
		err = do(all[turn/endpoints%uint64(len(all))])
		if status.Code(err) != codes.Unavailable {
			break
		}
	}
	return err
}

func (c *conns) Close() error {
	var errs []error
	for _, all := range c.byEndpoint {
		for _, conn := range all {
			errs = append(errs, conn.Close())
		}
	}
	return errors.Join(errs...)
}
