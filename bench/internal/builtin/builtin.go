// Package builtin implements the benchmark targets that ship with raftlab:
//
//   - raftkv is a raftkv cluster, called with unary RPCs or with client-side batching.
//   - direct is the same cluster in this process, called without gRPC.
//   - echo is a gRPC server that returns constant responses of the same shape. Its throughput is
//     the upper bound for unary RPCs on the same machine.
//   - tcp is a leader and its followers that only move the values, over plain TCP. Its throughput is
//     the reference for large values on the same machine.
//
// They need more than the public target.System offers, such as raftkv's node settings and the
// revisions in its responses, so they implement [Target]. Package driver presents both kinds of
// target to the rest of raftbench.
package builtin

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/kube"
	"raftlab/bench/internal/load"
	"raftlab/bench/target"
	"raftlab/kv/client"
	"raftlab/kv/node"
	"raftlab/transport/auth"
)

// Target is a built-in benchmark target.
type Target interface {
	// System returns the name and the other descriptive fields. Its callbacks are nil.
	System() target.System
	// Capabilities returns the features that the target supports.
	Capabilities() Capabilities
	// Start starts the servers, or attaches to them in the external topology. If it fails, nothing
	// is left running.
	Start(ctx context.Context, cfg StartConfig) (*Servers, error)
	// NewClient returns a client, which connects on the first call to Open.
	NewClient(cfg ClientConfig) (Client, error)
}

// Targets returns all built-in targets.
func Targets() []Target {
	return []Target{raftkvTarget{}, directTarget{}, echoTarget{}, tcpTarget{}}
}

// Capabilities lists the features that only built-in targets can have. A system that a program adds
// has none of them.
type Capabilities struct {
	// ReadyOnStart is true if the servers are known to handle requests as soon as Start returns.
	ReadyOnStart bool
	// ReportsRevisions is true if responses carry the key's revision. Otherwise the client infers
	// revisions from the puts that it has sent, so the same client must read the keys back.
	ReportsRevisions bool
	// SelectsConsistency is true if the read setting determines the consistency of gets.
	SelectsConsistency bool
	// SupportsBatching is true if the target accepts calls=batched, which speeds up unmeasured work
	// such as preloading keys.
	SupportsBatching bool
	// PreventsAmnesia is true if a node cannot rejoin after it has lost its data, so that killing
	// nodes never loses acknowledged writes silently, even with storage=memory.
	PreventsAmnesia bool
	// Stateless is true if the servers store nothing, so that keys are neither preloaded nor read
	// back.
	Stateless bool
}

// StartConfig describes the servers of a built-in target.
type StartConfig struct {
	// Cluster has the topology and the settings of the nodes. Pods replaces its Launcher.
	Cluster cluster.Config
	// Pods runs the servers in the kubernetes topology, and is nil in the others.
	Pods *kube.Pods
	// Executable is the path of this program, which also contains the servers of echo and tcp.
	Executable string
	// ValueSize is the size in bytes of the values that the servers of echo and tcp return.
	ValueSize int
	// Clients is the number of load clients, for each of which the servers of tcp keep buffers.
	Clients int
	// LargeValues says for which keys the echo server returns a larger value.
	LargeValues load.LargeValues
}

// ObserveFunc samples the state and metrics of a node. It may return a partial observation together
// with an error.
type ObserveFunc func(ctx context.Context, n *cluster.Node) (*target.Observation, error)

// Servers describes the running servers of a target.
type Servers struct {
	target.Servers

	// Cluster controls the nodes. The caller closes it before calling Close. If it is nil, Endpoints
	// and Processes describe the nodes instead.
	Cluster *cluster.Cluster
	// Observe is nil if the nodes expose no metrics.
	Observe ObserveFunc
}

// Client is a load generator's set of connections to a target.
type Client interface {
	load.Target
	// Close closes the connections.
	Close() error
}

// ClientConfig configures the client of a built-in target.
type ClientConfig struct {
	// Endpoints are the client addresses of one or more nodes, or of the echo server.
	Endpoints []string
	// EndpointsOnly keeps the client from connecting to other addresses that the cluster advertises.
	EndpointsOnly bool
	// LocalNodes are the nodes in this process, which the direct target calls.
	LocalNodes []*node.Node
	// Calls is the value of the calls setting.
	Calls string
	// Conns is the number of connections to each node. It is at least 1.
	Conns int
	// ConnsFixed forbids more connections than Conns, even if Clients would need them.
	ConnsFixed bool
	// Clients is the number of load clients, or 0 if it is unknown.
	Clients int
	// Read is the consistency of gets.
	Read client.ReadMode
	// AttemptTimeout is passed to client.Config.
	AttemptTimeout time.Duration
	// Node has the settings of the nodes, whose size limits and flow control the client matches.
	Node node.Config
	// Certificate authenticates the client to raftkv. It is nil for plaintext connections.
	Certificate *auth.Certificate
}

// dialOptions returns the options that all grpc-go clients have in common.
func (c *ClientConfig) dialOptions() []grpc.DialOption {
	var options []grpc.DialOption
	if window := int32(c.Node.GRPCWindow); window > 0 {
		options = append(options, grpc.WithStaticStreamWindowSize(window), grpc.WithStaticConnWindowSize(window))
	}
	if c.Node.GRPCWriteBuffer > 0 {
		options = append(options, grpc.WithWriteBufferSize(int(c.Node.GRPCWriteBuffer)))
	}
	return options
}

// serveInProcess runs serve on a free loopback port, until stop is called. ctx bounds only the start.
func serveInProcess(
	ctx context.Context, serve func(context.Context, net.Listener) error,
) (addr string, stop func() error, err error) {
	lis, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	serveCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan error, 1)
	go func() { done <- serve(serveCtx, lis) }()
	stop = func() error {
		cancel()
		return <-done
	}
	return lis.Addr().String(), stop, nil
}
