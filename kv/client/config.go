package client

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"
)

// Config configures a Client. Only Endpoints is required.
type Config struct {
	// Endpoints are client addresses (host:port) of some nodes of the cluster.
	Endpoints []string
	// EndpointsOnly keeps all calls on the endpoints, even if the client could reach the leader at the address that
	// it advertises. Followers then forward the writes. Behind a proxy or forwarded ports, the client does this anyway.
	EndpointsOnly bool
	// Conns is the number of connections to each node. Calls use them in turn. Default 1.
	Conns int
	// RetryTimeout is how long a call without a deadline is retried. A call with a deadline is
	// retried until then. Default 10 s; negative: no retries.
	RetryTimeout time.Duration
	// AttemptTimeout bounds one attempt of a key operation, TransferLeadership or
	// FirstStatus. After it the client tries another node. A write that the silent node may
	// still apply fails with an unknown outcome instead, unless it belongs to a Session.
	// Set it well above the slowest response. Default: no timeout, but a connection without
	// any traffic breaks after 15 s.
	AttemptTimeout time.Duration
	// Unary sends each call in its own RPC, like simple clients in other languages. It
	// exists for measurements: gathered calls cost a fraction.
	Unary bool
	// UnreachableTimeout limits the retries of a call that has tried all nodes and reached none.
	// Default 0: no separate limit.
	UnreachableTimeout time.Duration
	// RefreshInterval is how often the client updates the members' addresses. Default 5 s;
	// negative: never.
	RefreshInterval time.Duration
	// DialOptions follow the client's own and override them. Use them for a dialer, or for TLS with
	// the credentials of package auth.
	DialOptions []grpc.DialOption
}

// windowSize is for what is on the way from a distant node. A fixed window turns off grpc-go's
// estimation, which sends a ping per round trip.
const windowSize = 16 << 20

func (c Config) withDefaults() (Config, error) {
	switch {
	case len(c.Endpoints) == 0:
		return c, errors.New("client: no endpoints")
	case slices.Contains(c.Endpoints, ""):
		return c, errors.New("client: an endpoint is empty")
	case c.Conns < 0:
		return c, fmt.Errorf("client: conns %d is negative", c.Conns)
	case c.AttemptTimeout < 0:
		return c, fmt.Errorf("client: attempt timeout %v is negative", c.AttemptTimeout)
	}
	c.Conns = cmp.Or(c.Conns, 1)
	c.RetryTimeout = cmp.Or(c.RetryTimeout, 10*time.Second)
	c.RefreshInterval = cmp.Or(c.RefreshInterval, 5*time.Second)
	return c, nil
}

func (c Config) dialOptions() []grpc.DialOption {
	return append([]grpc.DialOption{
		grpc.WithDisableServiceConfig(),
		// Only the outcome in the error's details says whether a retry is safe.
		grpc.WithDisableRetry(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)), // the nodes limit answers
		grpc.WithStaticStreamWindowSize(windowSize),
		grpc.WithStaticConnWindowSize(windowSize),
		// Reconnect soon after a node is back. grpc-go's default back-off grows to 120 s.
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{
				BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2,
				MaxDelay: time.Second,
			},
			MinConnectTimeout: 2 * time.Second,
		}),
		// 10 s is the minimum that grpc-go allows a client.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}),
	}, c.DialOptions...)
}
