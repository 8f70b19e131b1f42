package simnet

import (
	"net"
	"sync"
)

// Listen listens on an address of the form host:port, which it takes over from any earlier listener.
func (n *Network) Listen(address string) net.Listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := &listener{network: n, addr: addr(address), changed: sync.NewCond(&n.mu)}
	n.listeners[l.addr] = l
	return l
}

// listener implements net.Listener.
type listener struct {
	network *Network
	addr    addr

	changed *sync.Cond
	backlog []*conn
	closed  bool
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) Accept() (net.Conn, error) {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	for len(l.backlog) == 0 {
		if l.closed {
			return nil, opError("accept", l.addr, net.ErrClosed)
		}
		l.changed.Wait()
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

// Close also closes the connections that have not been accepted.
func (l *listener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.closed {
		return opError("close", l.addr, net.ErrClosed)
	}
	if l.network.listeners[l.addr] == l {
		delete(l.network.listeners, l.addr)
	}
	for _, c := range l.backlog {
		c.closeLocked()
	}
	l.backlog = nil
	l.closed = true
	l.changed.Broadcast()
	return nil
}
