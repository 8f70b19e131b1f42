// Package relay gives the nodes of any store slow links and partitions, without privileges and
// without knowing the store's protocol.
//
// A node advertises the address of a relay in place of a port on which it listens for its peers.
// There is one relay for each such port, not for each pair of nodes, because stores share one
// address per member. All senders have the same IP address, so the relay asks the kernel which
// process has opened a connection.
//
//	node 1 ──▶ relay of node 2 ──▶ node 2
//	           delays, paces and holds the bytes in both directions
//
// Each ordered pair of nodes has one link, which package shaper models. What a node sends to itself
// passes unchanged.
//
// The relay terminates TCP. It passes on backpressure, half-closes, resets and refusals, but does
// not model handshakes, congestion control or packet loss. A partition holds the bytes of TCP and
// drops the datagrams of UDP. The held bytes move on as soon as it heals, without TCP's backoff.
package relay

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"raftlab/internal/shaper"
	"raftlab/transport"
)

// The numbers that stand for the end of a link that is not a known node.
const (
	unknownNode = 0
	probeNode   = -1 // both ends of the connection that measures the round trip
)

// The limits of the bytes that the relay holds for one direction of a connection; see newLink.
const (
	minBuffer = 512 << 10
	maxBuffer = 32 << 20
	// loopbackBandwidth stands in for an unlimited bandwidth, in bytes per second.
	loopbackBandwidth = 1e9
)

// Network holds the relays of one cluster, whose nodes are numbered from 1. It is safe for
// concurrent use.
type Network struct {
	base transport.Faults

	ctx     context.Context // canceled by Close
	cancel  context.CancelFunc
	running sync.WaitGroup

	senders senders

	bytes, overflows atomic.Uint64
	busy             atomic.Int64 // in nanoseconds

	mu         sync.Mutex // guards the following fields
	links      map[route]*link
	faultyNode int // the node whose links have other faults than base, or unknownNode
	faults     transport.Faults
	roundTrips []time.Duration // only appended to
}

// route is one direction between two nodes.
type route struct{ from, to int }

// link is a route under one fixed set of faults. It is replaced when they change.
type link struct {
	*shaper.Shaper

	faults   transport.Faults
	buffer   int           // the most bytes that one connection may have on the link
	replaced chan struct{} // closed when another link has taken over
}

func newLink(f transport.Faults) *link {
	bandwidth := float64(f.Bandwidth)
	if bandwidth == 0 {
		bandwidth = loopbackBandwidth
	}
	// Twice the bandwidth-delay product keeps the link busy even if the relay is late.
	inFlight := min(2*bandwidth*(f.Delay+f.Jitter).Seconds(), maxBuffer-minBuffer)
	return &link{
		Shaper:   shaper.New(f.Delay, f.Jitter, f.Bandwidth),
		faults:   f,
		buffer:   minBuffer + int(inFlight),
		replaced: make(chan struct{}),
	}
}

// New returns a network without relays, all of whose links have the given faults. It ignores Drop
// and Seed, because it cannot tell where a message ends. The caller must close the network.
func New(faults transport.Faults) (*Network, error) {
	n := &Network{base: faults, links: map[route]*link{}}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	if err := n.startProbe(); err != nil {
		n.Close()
		return nil, err
	}
	return n, nil
}

// Close closes all relays and their connections, and waits until they have stopped.
func (n *Network) Close() {
	n.cancel()
	n.running.Wait()
}

// SetProcess says which process runs a node from now on, together with its process group and its
// descendants. Connections that they have already opened are attributed to the node too.
func (n *Network) SetProcess(node, pid int) { n.senders.setProcess(node, pid) }

// KnowsSenders reports false if connections are open, and none of them comes from a known process.
// A bandwidth limit or a partition would then affect the wrong links.
func (n *Network) KnowsSenders() bool { return n.senders.knowsAny() }

// BaseFaults returns the faults that were passed to [New].
func (n *Network) BaseFaults() transport.Faults { return n.base }

// SetFaultsAround gives the links from and to a node other faults, and restores all other links to
// those of [New].
func (n *Network) SetFaultsAround(node int, faults transport.Faults) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faultyNode = node
	n.faults = faults
	for r, l := range n.links {
		if l.faults != n.faultsOf(r) {
			delete(n.links, r)
			l.Retire()
			close(l.replaced)
		}
	}
}

// faultsOf returns the current faults of a route. It requires n.mu.
func (n *Network) faultsOf(r route) transport.Faults {
	switch {
	case r.from == probeNode:
		return transport.Faults{Delay: n.base.Delay}
	case r.from == r.to:
		return transport.Faults{}
	case n.faultyNode == unknownNode:
		return n.base
	// An unknown sender may be the faulty node, and nothing may get through a partition.
	case r.from == n.faultyNode, r.to == n.faultyNode, r.from == unknownNode, r.to == unknownNode:
		return n.faults
	}
	return n.base
}

// link returns the current link of a route.
func (n *Network) link(r route) *link {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.links[r]
	if l == nil {
		l = newLink(n.faultsOf(r))
		n.links[r] = l
	}
	return l
}

// path is one direction between a node and whoever has called it.
type path struct {
	network  *Network
	sender   *sender
	node     int
	response bool // whether it leads from the node back to the sender
}

func (p path) reversed() path {
	p.response = !p.response
	return p
}

func (p path) route() route {
	if p.response {
		return route{from: p.node, to: p.sender.node()}
	}
	return route{from: p.sender.node(), to: p.node}
}

func (p path) link() *link { return p.network.link(p.route()) }

// awaitLink returns the path's link as soon as it is not partitioned. It fails if ctx is done
// first.
func (p path) awaitLink(ctx context.Context) (*link, error) {
	for {
		identified := p.sender.whenIdentified()
		l := p.link()
		if !l.faults.Partition {
			return l, nil
		}
		select {
		case <-l.replaced:
		case <-identified:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// count records that bytes have been delivered.
func (p path) count(bytes int) {
	p.sender.hasData.Store(true)
	if r := p.route(); r.from != r.to {
		p.network.bytes.Add(uint64(bytes))
	}
}
