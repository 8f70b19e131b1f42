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

	"raftlab/internal/dial"
)

// Network connects hosts in memory, and works in the virtual time of testing/synctest. It keeps
// TCP's guarantee that the bytes of a connection arrive once and in order, so a partition delays
// them but loses nothing. It is safe for concurrent use.
type Network struct {
	// Delay is added to the delay of every link. It must be set before the network is used.
	Delay time.Duration

	mu        sync.Mutex // guards the fields below
	listeners map[string]*listener
	links     map[Route]Link
	hosts     map[string]host
	conns     map[*connection]bool
}

// Route is one direction between two hosts.
type Route struct{ From, To string }

// Link describes the quality of a route. The zero Link is fast and reliable.
type Link struct {
	Delay       time.Duration
	Bandwidth   int64 // bytes per second for each connection; 0 is unlimited
	Partitioned bool
	// Refusing makes dials along the route fail as if nothing were listening. It does not affect
	// established connections; see [Network.Reset].
	Refusing bool
	// MTU, if not 0, is the size of the largest write that arrives. A larger one holds up its
	// connection, which is closed after [dial.DeadConnTimeout], as [dial.Liveness] closes a real one.
	MTU int
}

type host struct {
	incarnation int // incremented when the host's process exits
	poweredOff  bool
}

// connection is a connection between two hosts. Route.From is the host that opened it.
type connection struct {
	Route
	clientSide, serverSide net.Conn
	lost                   bool // one of the hosts has forgotten the connection
}

const baseDelay = 100 * time.Microsecond

// NewNetwork returns a network of fast links.
func NewNetwork() *Network {
	return &Network{
		listeners: map[string]*listener{},
		links:     map[Route]Link{},
		hosts:     map[string]host{},
		conns:     map[*connection]bool{},
	}
}

// SetLinks replaces the links of the given routes.
func (n *Network) SetLinks(to Link, routes ...Route) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, route := range routes {
		n.links[route] = to
	}
}

// Heal repairs all links.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.links)
}

// link returns the link of a route. It is partitioned if either host is powered off.
func (n *Network) link(route Route) Link {
	n.mu.Lock()
	defer n.mu.Unlock()
	link := n.links[route]
	link.Delay += baseDelay + n.Delay
	link.Partitioned = link.Partitioned || n.hosts[route.From].poweredOff || n.hosts[route.To].poweredOff
	return link
}

// Listen listens on an address of the form host:port.
func (n *Network) Listen(address string) net.Listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := &listener{conns: make(chan net.Conn), closed: make(chan struct{})}
	n.listeners[address] = p
	return p
}

// listener is an in-memory net.Listener. gRPC's bufconn can't be used in virtual time with the race
// detector of Go 1.26.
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

// Disconnect simulates the exit or restart of a host's process. Normally the kernel then resets the
// host's connections. A host that is powered off sends nothing, so its peers find out only once it
// is back.
func (n *Network) Disconnect(name string, poweredOff bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hosts[name] = host{incarnation: n.hosts[name].incarnation + 1, poweredOff: poweredOff}
	maps.DeleteFunc(n.listeners, func(address string, _ *listener) bool { return strings.HasPrefix(address, name+":") })
	for c := range n.conns {
		switch {
		case c.From != name && c.To != name:
		case !poweredOff:
			c.close()
		case c.From == name:
			c.lost = true
			_ = c.clientSide.Close()
		default:
			c.lost = true
			_ = c.serverSide.Close()
		}
	}
}

// Reset closes all connections that were opened along the route.
func (n *Network) Reset(route Route) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if c.Route == route {
			c.close()
		}
	}
}

func (c *connection) close() {
	c.lost = true
	_ = c.clientSide.Close()
	_ = c.serverSide.Close()
}

// Dialer returns a function that dials from a host. It fails once the host's current process has
// exited.
func (n *Network) Dialer(from string) func(context.Context, string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	incarnation := n.hosts[from].incarnation
	return func(ctx context.Context, address string) (net.Conn, error) {
		to, _, _ := net.SplitHostPort(address)
		for {
			there := n.link(Route{from, to})
			back := n.link(Route{to, from})
			pause := there.Delay + back.Delay
			if there.Partitioned || back.Partitioned {
				pause = time.Second // TCP retransmits the SYN
			}
			if err := Sleep(ctx, pause); err != nil {
				return nil, err
			}
			n.mu.Lock()
			port := n.listeners[address]
			alive := n.hosts[from].incarnation == incarnation
			n.mu.Unlock()
			switch {
			case !alive:
				return nil, syscall.ENETDOWN
			case there.Partitioned || back.Partitioned:
			case port == nil || there.Refusing:
				return nil, syscall.ECONNREFUSED
			default:
				return n.connect(ctx, Route{from, to}, port)
			}
		}
	}
}

func (n *Network) connect(ctx context.Context, route Route, to *listener) (net.Conn, error) {
	upstream, accepted := net.Pipe()
	select {
	case to.conns <- accepted:
	case <-to.closed:
		return nil, syscall.ECONNREFUSED
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	own, downstream := net.Pipe()
	c := &connection{Route: route, clientSide: downstream, serverSide: upstream}
	n.mu.Lock()
	n.conns[c] = true
	n.mu.Unlock()
	go func() {
		var relays sync.WaitGroup
		relays.Go(func() { n.relay(c, downstream, upstream, route) })
		relays.Go(func() { n.relay(c, upstream, downstream, Route{route.To, route.From}) })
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

// relay forwards the bytes of one direction of a connection, and then its end of file.
func (n *Network) relay(c *connection, from, to net.Conn, route Route) {
	inFlight := make(chan packet, 1000)
	go func() {
		defer close(inFlight)
		for {
			b := make([]byte, 16<<10)
			size, err := from.Read(b)
			if err != nil {
				return
			}
			link := n.link(route)
			if link.Bandwidth > 0 {
				time.Sleep(time.Duration(size) * time.Second / time.Duration(link.Bandwidth))
			}
			jitter := rand.N(baseDelay) //nolint:gosec // not security-sensitive
			inFlight <- packet{data: b[:size], arrives: time.Now().Add(link.Delay + jitter)}
		}
	}()
	for p := range inFlight {
		time.Sleep(time.Until(p.arrives))
		if mtu := n.link(route).MTU; mtu > 0 && len(p.data) > mtu && n.waitForLink(c, route) {
			time.Sleep(dial.DeadConnTimeout)
			n.mu.Lock()
			c.close()
			n.mu.Unlock()
		}
		if n.waitForLink(c, route) {
			_, _ = to.Write(p.data) // the relay of the other direction reports a closed reader
		}
	}
	if n.waitForLink(c, route) {
		_ = to.Close()
	}
}

// waitForLink waits until the route is not partitioned. It returns false if the connection is lost.
func (n *Network) waitForLink(c *connection, route Route) bool {
	for {
		n.mu.Lock()
		lost := c.lost
		n.mu.Unlock()
		if lost || !n.link(route).Partitioned {
			return !lost
		}
		time.Sleep(rand.N(200 * time.Millisecond)) //nolint:gosec // only a retransmission delay
	}
}

// Sleep sleeps for d. If ctx is done first, it returns the context's error.
// Prefer it in virtual time: the race detector of Go 1.26 once crashed in a test that did without it.
func Sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
