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

	"raftlab/internal/bufpool"
	"raftlab/internal/dial"
)

// MaxCallsPerConn is the number of concurrent RPCs, including streams, that a node allows on one
// connection. gRPC queues any further RPCs in the client; raise [Config.Conns] to avoid that.
// Batched calls share a stream and do not count individually.
const MaxCallsPerConn = 1024

// Config configures a [Client]. Only Endpoints is required.
type Config struct {
	// Endpoints lists the client addresses (host:port) of one or more nodes of the cluster. The client
	// discovers the other nodes by itself. If a host name has several addresses, all of them must
	// belong to that cluster.
	Endpoints []string

	// EndpointsOnly keeps all calls on the endpoints, even if the client could reach the leader at its
	// advertised address. Followers then forward the writes. The client does this automatically when
	// it detects a proxy or a forwarded port.
	EndpointsOnly bool

	// Distance returns the network latency to the node at a client address, or any value that orders the
	// nodes in the same way. [ReadFollower] and [ReadStale] then use only the nearest of the available
	// nodes, and all of them for retries. The client calls Distance once for each address, possibly from
	// different goroutines. It must neither block nor use the client. By default, all nodes are equally near.
	Distance func(address string) time.Duration

	// Conns is the number of connections to each node, which calls use round-robin. The default is 1.
	Conns int

	// RetryTimeout is how long the client retries a call whose context has no deadline. A call with a
	// deadline is retried until that deadline. RetryTimeout does not interrupt an attempt that is in
	// flight. The default is 10s, and a negative value disables retries for all calls.
	RetryTimeout time.Duration

	// AttemptTimeout limits each attempt of a key-value operation, TransferLeadership or FirstStatus.
	// When it expires, the client tries another node. The exception is a write outside of a [Session]
	// that the unresponsive node may still apply, which fails with an unknown outcome. Later
	// calls avoid the node until it serves a stale read within this time, and a linearizable read
	// within this time or 5s, whichever is longer.
	//
	// Set it well above the highest latency that you expect. By default there is no limit, but gRPC
	// keepalive closes a connection that has been unresponsive for 15s.
	AttemptTimeout time.Duration

	// Unary disables client-side batching and sends each call as a unary RPC, as a simple client in
	// another language would. It exists for benchmarks; batched calls need a fraction of the CPU time.
	Unary bool

	// UnreachableTimeout makes a call give up early if it has tried every node for this long without
	// reaching any. By default there is no such limit.
	UnreachableTimeout time.Duration

	// RefreshInterval is how often the client calls [Client.Refresh] in the background. The default is
	// 5s, and a negative value disables it.
	RefreshInterval time.Duration

	// DialOptions are applied after the client's own options and override them. Use them to set a
	// custom dialer, or to enable TLS with credentials from [raftlab/transport/auth]. With a custom
	// dialer, the client takes longer to notice that a firewall has dropped a connection. Don't set
	// grpc.MaxRetryRPCBufferSize, with which a write can be applied twice behind a proxy.
	DialOptions []grpc.DialOption
}

const (
	defaultRetryTimeout    = 10 * time.Second
	defaultRefreshInterval = 5 * time.Second

	// windowSize is the HTTP/2 flow-control window, sized for the bandwidth-delay product of a distant
	// node. A static window turns off grpc-go's BDP estimation, which sends a ping per round trip.
	windowSize = 16 << 20

	// ioBufferSize is the number of bytes to read or write with one system call. With grpc-go's default
	// of 32 KiB, system calls dominate the cost of large values. grpc-go pools these buffers, except
	// that a connection with TLS keeps its read buffer.
	ioBufferSize = 256 << 10
)

func (c Config) validate() error {
	switch {
	case len(c.Endpoints) == 0:
		return errors.New("client: Config.Endpoints must not be empty")
	case slices.Contains(c.Endpoints, ""):
		return errors.New("client: Config.Endpoints contains an empty address")
	case c.Conns < 0:
		return fmt.Errorf("client: Config.Conns=%d must not be negative", c.Conns)
	case c.AttemptTimeout < 0:
		return fmt.Errorf("client: Config.AttemptTimeout=%v must not be negative", c.AttemptTimeout)
	}
	return nil
}

func (c Config) withDefaults() Config {
	c.Conns = cmp.Or(c.Conns, 1)
	c.RetryTimeout = cmp.Or(c.RetryTimeout, defaultRetryTimeout)
	c.RefreshInterval = cmp.Or(c.RefreshInterval, defaultRefreshInterval)
	return c
}

func (c Config) dialOptions() []grpc.DialOption {
	liveness := &dial.Liveness{MinTimeout: dial.DeadConnTimeout}
	options := []grpc.DialOption{
		grpc.WithContextDialer(liveness.Dialer(nil)),
		grpc.WithDisableServiceConfig(),
		// The nodes already limit the size of their responses.
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
		grpc.WithStaticStreamWindowSize(windowSize),
		grpc.WithStaticConnWindowSize(windowSize),
		grpc.WithReadBufferSize(ioBufferSize),
		grpc.WithWriteBufferSize(ioBufferSize),
		// Reconnect promptly when a node comes back. By default, grpc-go backs off for up to 120s.
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{
				BaseDelay:  50 * time.Millisecond,
				Multiplier: 1.6,
				Jitter:     0.2,
				MaxDelay:   time.Second,
			},
			MinConnectTimeout: 2 * time.Second,
		}),
		// 10s is the shortest keepalive time that grpc-go allows for a client.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}),
	}
	return slices.Concat(options, dial.AtMostOnce(), bufpool.DialOptions(), c.DialOptions)
}
