package host

import (
	"net"
	"net/netip"
	"sync"
)

// backlog is the number of connections that may wait for Accept, as on Linux.
const backlog = 4096

// listener implements net.Listener for the connections that [Host.Dial] offers to it.
type listener struct {
	addr    net.Addr
	waiting chan net.Conn

	mu     sync.Mutex // orders offers and Close, so that no connection is left waiting
	closed chan struct{}
}

func newListener(addr netip.AddrPort) *listener {
	return &listener{
		addr:    net.TCPAddrFromAddrPort(addr),
		waiting: make(chan net.Conn, backlog),
		closed:  make(chan struct{}),
	}
}

// offer reports whether the listener has taken a connection. It does not wait.
func (l *listener) offer(c net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isClosed() || len(l.waiting) == backlog {
		return false
	}
	l.waiting <- c
	return true
}

func (l *listener) isClosed() bool {
	select {
	case <-l.closed:
		return true
	default:
		return false
	}
}

func (l *listener) Accept() (net.Conn, error) {
	if c, ok := <-l.waiting; ok {
		return c, nil
	}
	return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.addr, Err: net.ErrClosed}
}

// Close never fails, because both the host and its code call it.
func (l *listener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isClosed() {
		return nil
	}
	close(l.closed)
	close(l.waiting)
	for c := range l.waiting {
		_ = c.Close() // nobody has used it
	}
	return nil
}

func (l *listener) Addr() net.Addr { return l.addr }
