package testutil

import (
	"context"
	"maps"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Network connects hosts in memory, also in virtual time. It keeps TCP's promises: the bytes of a connection arrive once
// and in order. So a cut link delays them, and loses nothing.
type Network struct {
	mu        sync.Mutex // guards all below
	listeners map[string]*listener
	links     map[Route]Link
	hosts     map[string]host
	conns     map[*connection]bool
}

// Route is from one host to another, not back.
type Route struct{ From, To string }

// Link is how bytes travel. The zero Link is a fast one.
type Link struct {
	Delay       time.Duration
	Bandwidth   int64 // bytes a second of each connection; 0 is unlimited
	Partitioned bool
}

type host struct {
	incarnation int  // grows when its process ends
	poweredOff  bool // it has no power
}

// connection is relayed between two hosts, the first of which has opened it.
type connection struct {
	Route
	clientSide, serverSide net.Conn // towards them
	lost                   bool     // one of the hosts does not know it any more
}

const baseDelay = 100 * time.Microsecond

// NewNetwork returns a network of fast links.
func NewNetwork() *Network {
	return &Network{
		listeners: map[string]*listener{}, links: map[Route]Link{}, hosts: map[string]host{}, conns: map[*connection]bool{},
	}
}

// SetLinks replaces the links on some ways.
func (n *Network) SetLinks(to Link, routes ...Route) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, w := range routes {
		n.links[w] = to
	}
}

// Heal repairs all links.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.links)
}

// link returns the link between two hosts. It is cut if one of them has no power.
func (n *Network) link(w Route) Link {
	n.mu.Lock()
	defer n.mu.Unlock()
	k := n.links[w]
	k.Delay += baseDelay
	k.Partitioned = k.Partitioned || n.hosts[w.From].poweredOff || n.hosts[w.To].poweredOff
	return k
}

// Listen opens a port of a host.
func (n *Network) Listen(address string) net.Listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := &listener{make(chan net.Conn), make(chan struct{}), sync.Once{}}
	n.listeners[address] = p
	return p
}

// listener is a listener. gRPC's bufconn has timers that fire at once: with them Go 1.26's race detector crashes in virtual
// time.
type listener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (p *listener) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *listener) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

func (p *listener) Addr() net.Addr { return &net.UnixAddr{Name: "memory", Net: "unix"} }

// Disconnect ends or starts the process of a host. The kernel tells the others that their connections are gone. A host
// without power tells nobody, until it is back.
func (n *Network) Disconnect(name string, poweredOff bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hosts[name] = host{n.hosts[name].incarnation + 1, poweredOff}
	maps.DeleteFunc(n.listeners, func(address string, _ *listener) bool { return strings.HasPrefix(address, name+":") })
	for c := range n.conns {
		switch {
		case c.From != name && c.To != name:
		case !poweredOff:
			c.close()
		case c.From == name:
			c.lost, _ = true, c.clientSide.Close()
		default:
			c.lost, _ = true, c.serverSide.Close()
		}
	}
}

// Reset breaks all connections that the first of two hosts has opened.
func (n *Network) Reset(w Route) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if c.Route == w {
			c.close()
		}
	}
}

func (c *connection) close() {
	c.lost = true
	_, _ = c.clientSide.Close(), c.serverSide.Close()
}

// Dialer returns a function that connects from a host, as long as its process lives.
func (n *Network) Dialer(from string) func(context.Context, string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	incarnation := n.hosts[from].incarnation
	return func(ctx context.Context, address string) (net.Conn, error) {
		to, _, _ := net.SplitHostPort(address)
		for {
			there, back := n.link(Route{from, to}), n.link(Route{to, from})
			pause := there.Delay + back.Delay
			if there.Partitioned || back.Partitioned {
				pause = time.Second // TCP tries again
			}
			if err := Sleep(ctx, pause); err != nil {
				return nil, err
			}
			n.mu.Lock()
			port, alive := n.listeners[address], n.hosts[from].incarnation == incarnation
			n.mu.Unlock()
			switch {
			case !alive:
				return nil, syscall.ENETDOWN
			case there.Partitioned || back.Partitioned:
			case port == nil:
				return nil, syscall.ECONNREFUSED
			default:
				return n.connect(ctx, Route{from, to}, port)
			}
		}
	}
}

func (n *Network) connect(ctx context.Context, w Route, to *listener) (net.Conn, error) {
	upstream, accepted := net.Pipe()
	select {
	case to.conns <- accepted:
	case <-to.closed:
		return nil, syscall.ECONNREFUSED
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	own, downstream := net.Pipe()
	c := &connection{Route: w, clientSide: downstream, serverSide: upstream}
	n.mu.Lock()
	n.conns[c] = true
	n.mu.Unlock()
	go func() {
		var relays sync.WaitGroup
		relays.Go(func() { n.relay(c, downstream, upstream, w) })
		relays.Go(func() { n.relay(c, upstream, downstream, Route{w.To, w.From}) })
		relays.Wait()
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.conns, c)
	}()
	return own, nil
}

type packet struct {
	data    []byte
	arrives time.Time
}

// relay carries the bytes of one direction, and its end.
func (n *Network) relay(c *connection, from, to net.Conn, w Route) {
	inFlight := make(chan packet, 1000)
	go func() {
		defer close(inFlight)
		for {
			b := make([]byte, 16<<10)
			size, err := from.Read(b)
			if err != nil {
				return
			}
			k := n.link(w)
			if k.Bandwidth > 0 {
				time.Sleep(time.Duration(size) * time.Second / time.Duration(k.Bandwidth))
			}
			inFlight <- packet{b[:size], time.Now().Add(k.Delay + rand.N(baseDelay))} //nolint:gosec // no secret
		}
	}()
	for p := range inFlight {
		time.Sleep(time.Until(p.arrives))
		if n.waitForLink(c, w) {
			_, _ = to.Write(p.data) // the other direction tells that nobody reads any more
		}
	}
	if n.waitForLink(c, w) {
		_ = to.Close()
	}
}

// waitForLink waits until a link is there. It returns false if the connection is lost.
func (n *Network) waitForLink(c *connection, w Route) bool {
	for {
		n.mu.Lock()
		lost := c.lost
		n.mu.Unlock()
		if lost || !n.link(w).Partitioned {
			return !lost
		}
		time.Sleep(rand.N(200 * time.Millisecond)) //nolint:gosec // no secret, but when TCP sends again
	}
}

// Sleep returns the error of ctx if that ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
