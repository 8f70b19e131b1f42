package builtin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/interrupt"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
	"raftlab/kv/setting"
)

// TCP returns the driver of the plain-TCP reference, which measures the cost of moving the values
// alone.
func TCP() *driver.Driver {
	d := &driver.Driver{
		Name:         results.TargetTCP,
		Usage:        "servers that transfer the values over plain TCP and store nothing",
		Capabilities: referenceCapabilities,
		Backend:      tcpBackend{},
		ServerMemory: func(inFlight setting.Size) setting.Size {
			const overhead = 24 << 20
			return overhead + max(tcpRetainedBytes, tcpMaxUnacked*inFlight)
		},
	}
	d.Topologies = []string{cluster.Processes, cluster.InProcess}
	d.FixedValueSize = true
	return d
}

type tcpBackend struct{}

// Start runs a server for each node, in child processes or in this process. The only endpoint is the
// leader's.
func (tcpBackend) Start(ctx context.Context, cfg driver.StartConfig) (*driver.Servers, error) {
	var processes []*cluster.Process
	var stops []func() error
	stopAll := func() error {
		var errs []error
		for _, stop := range stops {
			errs = append(errs, stop())
		}
		return errors.Join(errs...)
	}
	start := func(followers []string) (string, error) {
		server := TCPConfig{ValueSize: cfg.ValueSize, Clients: cfg.Clients, Followers: followers}
		if cfg.Cluster.Topology != cluster.Processes {
			addr, stop, err := serveInProcess(ctx, func(ctx context.Context, lis net.Listener) error {
				return ServeTCP(ctx, lis, server)
			})
			if err == nil {
				stops = append(stops, stop)
			}
			return addr, err
		}
		p, err := cluster.StartProcess(ctx, cfg.Executable, server.args()...)
		if err != nil {
			return "", err
		}
		processes = append(processes, p)
		stops = append(stops, p.Kill)
		return p.Addr, nil
	}

	var followers []string
	for range cfg.Cluster.Nodes - 1 {
		addr, err := start(nil)
		if err != nil {
			return nil, errors.Join(err, stopAll())
		}
		followers = append(followers, addr)
	}
	leader, err := start(followers)
	if err != nil {
		return nil, errors.Join(err, stopAll())
	}

	servers := target.Servers{Endpoints: []string{leader}}
	if len(processes) > 0 { // the caller kills them
		slices.Reverse(processes) // the leader is node 1
		servers.Processes = processes
	} else {
		servers.Close = stopAll
	}
	return &driver.Servers{Servers: servers}, nil
}

// args returns the arguments with which raftbench runs a server with this configuration.
func (c *TCPConfig) args() []string {
	return []string{
		TCPCommand,
		"--value-size=" + strconv.Itoa(c.ValueSize),
		"--clients=" + strconv.Itoa(c.Clients),
		"--followers=" + strings.Join(c.Followers, ","),
	}
}

func (tcpBackend) NewClient(cfg driver.ClientConfig) (driver.Client, error) {
	return &tcpClient{addr: cfg.Endpoints[0]}, nil
}

// tcpClient gives each load client a connection of its own to the leader.
type tcpClient struct {
	addr string

	mu      sync.Mutex // guards callers
	callers []*tcpCaller
}

func (c *tcpClient) Open(ctx context.Context, _ int) (load.Sender, error) {
	caller := &tcpCaller{addr: c.addr}
	if err := caller.connect(ctx); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.callers = append(c.callers, caller)
	return caller.send, nil
}

// Close must not be called while an operation is in flight.
func (c *tcpClient) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, caller := range c.callers {
		caller.disconnect()
	}
	return nil
}

// tcpCaller sends the operations of one load client. It is not safe for concurrent use.
type tcpCaller struct {
	addr     string
	conn     net.Conn // nil after a failure
	guard    *interrupt.Guard
	response []byte // one byte and a value; every operation reuses it

	// These fields are the request, which would otherwise be allocated for each operation.
	op      [1]byte
	parts   [2][]byte
	request net.Buffers
}

func (c *tcpCaller) connect(ctx context.Context) error {
	const maxValueSize = 1 << 30 // the maximum of the value-size setting
	conn, valueSize, err := dialTCP(ctx, c.addr)
	if err != nil {
		return fmt.Errorf("target tcp: %w", err)
	}
	if valueSize > maxValueSize {
		return errors.Join(fmt.Errorf("target tcp: %s is another kind of server", c.addr), conn.Close())
	}
	c.conn = conn
	c.guard = interrupt.NewGuard(conn)
	c.response = make([]byte, 1+valueSize)
	return nil
}

func (c *tcpCaller) disconnect() {
	if c.conn != nil {
		_ = c.guard.Close() // it may have been closed to cancel an operation
		c.conn = nil
	}
}

// send implements load.Sender. It sends no key, because the servers look nothing up.
func (c *tcpCaller) send(ctx context.Context, op *load.Op) load.Result {
	if c.conn == nil {
		if err := c.connect(ctx); err != nil {
			return load.Result{Err: err}
		}
	}
	value := c.response[1:]
	switch {
	case op.Kind == load.Get:
		err := c.roundTrip(ctx, tcpGet, nil, c.response)
		return load.Result{Found: err == nil, Value: value, Err: err}
	case len(op.Value) != len(value):
		err := fmt.Errorf("target tcp: a value has %d bytes, but the server has value-size=%d", len(op.Value), len(value))
		return load.Result{Err: target.Permanent(err)}
	}
	return load.Result{Err: c.roundTrip(ctx, tcpPut, op.Value, c.response[:1])}
}

// roundTrip sends a request and fills response. It disconnects if that fails or ctx is done.
func (c *tcpCaller) roundTrip(ctx context.Context, op byte, value, response []byte) error {
	conn := c.conn
	if err := c.guard.Begin(ctx); err != nil {
		return err
	}

	c.op[0] = op
	c.parts = [2][]byte{c.op[:], value}
	c.request = c.parts[:]
	_, err := c.request.WriteTo(conn)
	if err == nil {
		_, err = io.ReadFull(conn, response)
	}

	if interrupted := c.guard.End(ctx); interrupted || err != nil {
		c.disconnect()
		return cmp.Or(ctx.Err(), err)
	}
	return nil
}
