package relay

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"raftlab/internal/timer"
)

const (
	// listenPollInterval is how often a relay checks whether its node has started to listen.
	listenPollInterval = 10 * time.Millisecond
	// checkTimeout limits that check, because the backlog of a paused node may be full.
	checkTimeout = time.Second
)

// port is the relay in front of one port of a node.
//
// It listens only while the node does. If it accepted connections for a dead node, the peers would
// miss the refusal by which they may recognize the crash.
type port struct {
	network   *Network
	node      int
	relayAddr string
	nodeAddr  string

	listener atomic.Pointer[net.TCPListener] // the most recent one
}

// Add starts a relay at relayAddr that forwards TCP and UDP to a node's addr. Both are IPv4
// addresses of this machine with a port. The node need not be running yet. Add fails if relayAddr
// is in use.
func (n *Network) Add(node int, relayAddr, addr string) error {
	p := &port{network: n, node: node, relayAddr: relayAddr, nodeAddr: addr}
	lis, err := listen(n.ctx, relayAddr)
	if err == nil {
		err = errors.Join(lis.Close(), p.startDatagrams())
	}
	if err != nil {
		return fmt.Errorf("start the relay of node %d: %w", node, err)
	}
	n.running.Go(func() {
		for timer.Sleep(n.ctx, listenPollInterval) == nil {
			if p.checkNode() == nil {
				p.serve()
			}
		}
	})
	return nil
}

// checkNode connects to the node. If the node refuses, so does the relay from then on.
func (p *port) checkNode() error {
	ctx, cancel := context.WithTimeout(p.network.ctx, checkTimeout)
	defer cancel()
	conn, err := p.dialNode(ctx)
	if err != nil {
		return err
	}
	return conn.Close()
}

// dialNode connects to the node. If the node refuses, so does the relay from then on.
func (p *port) dialNode(ctx context.Context) (*net.TCPConn, error) {
	conn, err := dial(ctx, p.nodeAddr)
	isDown := errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET)
	if lis := p.listener.Load(); lis != nil && isDown {
		_ = lis.Close() // it may be closed already
	}
	return conn, err
}

// serve accepts connections until the node or the network is down. After an error it returns too,
// and is called again.
func (p *port) serve() {
	lis, err := listen(p.network.ctx, p.relayAddr)
	if err != nil {
		return
	}
	defer lis.Close() //nolint:errcheck // it may be closed already
	defer context.AfterFunc(p.network.ctx, func() { _ = lis.Close() })()
	p.listener.Store(lis)
	for {
		in, err := lis.AcceptTCP()
		if err != nil {
			return
		}
		p.network.running.Go(func() { p.handle(in) })
	}
}

// handle relays one connection.
func (p *port) handle(in *net.TCPConn) {
	n := p.network
	sender := n.senders.open(in.RemoteAddr(), in.LocalAddr())
	defer n.senders.close(sender)
	toNode := path{network: n, sender: sender, node: p.node}

	_, err := toNode.awaitLink(n.ctx)
	var out *net.TCPConn
	if err == nil {
		out, err = p.dialNode(n.ctx)
	}
	if err != nil {
		reset(in)
		return
	}
	// The node may have hung up because it has crashed. The sender must then be refused when it
	// redials.
	forward(toNode, in, out, func() { _ = p.checkNode() })
}

func listen(ctx context.Context, addr string) (*net.TCPListener, error) {
	lis, err := new(net.ListenConfig).Listen(ctx, "tcp4", addr)
	if err != nil {
		return nil, err
	}
	return lis.(*net.TCPListener), nil
}

func dial(ctx context.Context, addr string) (*net.TCPConn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp4", addr)
	if err != nil {
		return nil, err
	}
	return conn.(*net.TCPConn), nil
}

// reset closes a connection so that its peer gets a reset instead of the end of the stream.
func reset(conn *net.TCPConn) {
	_ = conn.SetLinger(0) // these fail only if it is closed already
	_ = conn.Close()
}
