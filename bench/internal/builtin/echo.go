package builtin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"slices"
	"strconv"

	"google.golang.org/grpc"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/kube"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
	"raftlab/internal/dial"
	"raftlab/internal/h2"
	"raftlab/kv/setting"
)

// echoOverhead is the memory that an idle echo server needs.
const echoOverhead = 64 << 20

// Echo returns the driver of the echo server, which measures the cost of gRPC alone.
func Echo() *driver.Driver {
	d := &driver.Driver{
		Name:         results.TargetEcho,
		Usage:        "a gRPC echo server",
		Capabilities: referenceCapabilities,
		Backend:      echoBackend{},
		BestConns:    bestEchoConns,
		ServerMemory: func(inFlight setting.Size) setting.Size { return echoOverhead + 4*inFlight },
	}
	d.Topologies = []string{cluster.InProcess, cluster.Processes, cluster.Kubernetes}
	d.SingleServer = true
	d.ServesGRPC = true
	d.SupportsConns = true
	return d
}

// bestEchoConns returns the number of connections at which the echo server reaches its highest
// throughput; with any other number, raftkv could exceed its supposed upper bound. Two connections
// per core keep all cores busy, but each one needs at least four clients for messages to share
// system calls.
func bestEchoConns(clients int) int {
	return max(driver.MinConns(clients), min(clients/4, 2*runtime.NumCPU()))
}

type echoBackend struct{}

// Start runs the echo server where the topology would run a node: in a pod, in a child process or
// in this process.
func (echoBackend) Start(ctx context.Context, cfg driver.StartConfig) (*driver.Servers, error) {
	args := []string{
		EchoCommand,
		"--value-size", strconv.Itoa(cfg.ValueSize),
		"--large-value-size", strconv.Itoa(cfg.LargeValues.Size),
		"--large-value-ratio", fmt.Sprint(cfg.LargeValues.Ratio),
	}
	args = append(args, cluster.ServerFlags(cfg.Cluster.Node)...)
	switch cfg.Cluster.Topology {
	case cluster.Kubernetes:
		return startEchoPod(ctx, cfg.Pods, args)
	case cluster.Processes:
		return startEchoProcess(ctx, cfg.Executable, args)
	}
	return startEchoInProcess(ctx, cfg)
}

func startEchoPod(ctx context.Context, pods *kube.Pods, args []string) (*driver.Servers, error) {
	addrFlag := fmt.Sprintf("--addr=0.0.0.0:%d", kube.ClientPort)
	set, err := pods.StartServers(ctx, kube.ServerSpec{
		Replicas: 1,
		Command:  slices.Concat([]string{"/raftbench"}, args, []string{addrFlag}),
	})
	if err != nil {
		return nil, err
	}
	return &driver.Servers{Servers: target.Servers{Endpoints: set.Addrs(), Close: set.Close}}, nil
}

func startEchoProcess(ctx context.Context, bin string, args []string) (*driver.Servers, error) {
	p, err := cluster.StartProcess(ctx, bin, args...)
	if err != nil {
		return nil, err
	}
	return &driver.Servers{Servers: target.Servers{Endpoints: []string{p.Addr}, Processes: []*cluster.Process{p}}}, nil
}

func startEchoInProcess(ctx context.Context, cfg driver.StartConfig) (*driver.Servers, error) {
	addr, stop, err := serveInProcess(ctx, func(ctx context.Context, lis net.Listener) error {
		return ServeEcho(ctx, lis, cfg.Cluster.Node, cfg.ValueSize, cfg.LargeValues)
	})
	if err != nil {
		return nil, err
	}
	return &driver.Servers{Servers: target.Servers{Endpoints: []string{addr}, Close: stop}}, nil
}

func (echoBackend) NewClient(cfg driver.ClientConfig) (driver.Client, error) {
	c := &echoClient{cfg: cfg}
	options := append(dialOptions(&cfg), grpc.WithDisableServiceConfig(), grpc.WithDisableRetry())
	for range cfg.Conns {
		if cfg.Calls == results.CallsUnaryRaw {
			c.conns = append(c.conns, h2.NewClient(cfg.Endpoints[0], nil))
			continue
		}
		conn, err := dial.To(cfg.Endpoints[0], options...)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("target echo: %w", err), c.Close())
		}
		c.conns = append(c.conns, conn)
	}
	return c, nil
}

// echoClient calls the echo server with plain unary RPCs, without routing or retries.
type echoClient struct {
	conns []unaryConn
	cfg   driver.ClientConfig
}

func (c *echoClient) Open(_ context.Context, clientIndex int) (load.Sender, error) {
	conn := c.conns[clientIndex%len(c.conns)]
	caller := newUnaryCaller(c.cfg)
	return func(ctx context.Context, op *load.Op) load.Result { return caller.call(ctx, conn, op) }, nil
}

func (c *echoClient) Close() error {
	var errs []error
	for _, conn := range c.conns {
		errs = append(errs, conn.Close())
	}
	return errors.Join(errs...)
}
