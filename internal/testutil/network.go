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
	mu    sync.Mutex // guards all below
	ports map[string]*port
	links map[Way]Link
	hosts map[string]host
	conns map[*connection]bool
}

// Way is from one host to another, not back.
type Way struct{ From, To string }

// Link is how bytes travel. The zero Link is a fast one.
type Link struct {
	Delay time.Duration
	Rate  int64 // bytes a second of each connection; 0 is unlimited
	Cut   bool
}

type host struct {
	life int  // grows when its process ends
	dark bool // it has no power
}

// connection is relayed between two hosts, the first of which has opened it.
type connection struct {
	Way
	near, far net.Conn // towards them
	lost      bool     // one of the hosts does not know it any more
}

const travelTime = 100 * time.Microsecond

// NewNetwork returns a network of fast links.
func NewNetwork() *Network {
	return &Network{
		ports: map[string]*port{}, links: map[Way]Link{}, hosts: map[string]host{}, conns: map[*connection]bool{},
	}
}

// Change replaces the links on some ways.
func (n *Network) Change(to Link, ways ...Way) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, w := range ways {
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
func (n *Network) link(w Way) Link {
	n.mu.Lock()
	defer n.mu.Unlock()
	k := n.links[w]
	k.Delay += travelTime
	k.Cut = k.Cut || n.hosts[w.From].dark || n.hosts[w.To].dark
	return k
}

// Listen opens a port of a host.
func (n *Network) Listen(address string) net.Listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := &port{make(chan net.Conn), make(chan struct{}), sync.Once{}}
	n.ports[address] = p
	return p
}

// port is a listener. gRPC's bufconn has timers that fire at once: with them Go 1.26's race detector crashes in virtual
// time.
type port struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (p *port) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *port) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

func (p *port) Addr() net.Addr { return &net.UnixAddr{Name: "memory", Net: "unix"} }

// Disconnect ends or starts the process of a host. The kernel tells the others that their connections are gone. A host
// without power tells nobody, until it is back.
func (n *Network) Disconnect(name string, dark bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hosts[name] = host{n.hosts[name].life + 1, dark}
	maps.DeleteFunc(n.ports, func(address string, _ *port) bool { return strings.HasPrefix(address, name+":") })
	for c := range n.conns {
		switch {
		case c.From != name && c.To != name:
		case !dark:
			c.close()
		case c.From == name:
			c.lost, _ = true, c.near.Close()
		default:
			c.lost, _ = true, c.far.Close()
		}
	}
}

// Reset breaks all connections that the first of two hosts has opened.
func (n *Network) Reset(w Way) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if c.Way == w {
			c.close()
		}
	}
}

func (c *connection) close() {
	c.lost = true
	_, _ = c.near.Close(), c.far.Close()
}

// Dialer returns a function that connects from a host, as long as its process lives.
func (n *Network) Dialer(from string) func(context.Context, string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	life := n.hosts[from].life
	return func(ctx context.Context, address string) (net.Conn, error) {
		to, _, _ := net.SplitHostPort(address)
		for {
			there, back := n.link(Way{from, to}), n.link(Way{to, from})
			pause := there.Delay + back.Delay
			if there.Cut || back.Cut {
				pause = time.Second // TCP tries again
			}
			if err := Sleep(ctx, pause); err != nil {
				return nil, err
			}
			n.mu.Lock()
			port, alive := n.ports[address], n.hosts[from].life == life
			n.mu.Unlock()
			switch {
			case !alive:
				return nil, syscall.ENETDOWN
			case there.Cut || back.Cut:
			case port == nil:
				return nil, syscall.ECONNREFUSED
			default:
				return n.connect(ctx, Way{from, to}, port)
			}
		}
	}
}

func (n *Network) connect(ctx context.Context, w Way, to *port) (net.Conn, error) {
	far, accepted := net.Pipe()
	select {
	case to.conns <- accepted:
	case <-to.closed:
		return nil, syscall.ECONNREFUSED
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	own, near := net.Pipe()
	c := &connection{Way: w, near: near, far: far}
	n.mu.Lock()
	n.conns[c] = true
	n.mu.Unlock()
	go func() {
		var relays sync.WaitGroup
		relays.Go(func() { n.relay(c, near, far, w) })
		relays.Go(func() { n.relay(c, far, near, Way{w.To, w.From}) })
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
func (n *Network) relay(c *connection, from, to net.Conn, w Way) {
	travelling := make(chan packet, 1000)
	go func() {
		defer close(travelling)
		for {
			b := make([]byte, 16<<10)
			size, err := from.Read(b)
			if err != nil {
				return
			}
			k := n.link(w)
			if k.Rate > 0 {
				time.Sleep(time.Duration(size) * time.Second / time.Duration(k.Rate))
			}
			travelling <- packet{b[:size], time.Now().Add(k.Delay + rand.N(travelTime))} //nolint:gosec // no secret
		}
	}()
	for p := range travelling {
		time.Sleep(time.Until(p.arrives))
		if n.passes(c, w) {
			_, _ = to.Write(p.data) // the other direction tells that nobody reads any more
		}
	}
	if n.passes(c, w) {
		_ = to.Close()
	}
}

// passes waits until a link is there. It returns false if the connection is lost.
func (n *Network) passes(c *connection, w Way) bool {
	for {
		n.mu.Lock()
		lost := c.lost
		n.mu.Unlock()
		if lost || !n.link(w).Cut {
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
