package transport

import (
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// keepaliveProbes is how many probes an idle connection sends within the shortest timeout.
	keepaliveProbes = 3
	// retransmissionBudget is the timeout as a multiple of TCP's retransmission timeout (RTO). The RTO doubles with
	// each attempt, so this allows four retransmissions.
	retransmissionBudget = 1 + 2 + 4 + 8
	// retuneEvery is how often the timeout follows the round-trip time.
	retuneEvery = time.Second
)

// liveness makes the kernel break the connections to one peer when the peer's kernel stops acknowledging packets. That
// happens when a firewall or NAT drops its state, or when the peer's machine loses power.
//
// TCP's acknowledgments are a better sign of life than responses to pings. They keep coming while a large message
// crosses a slow link, and while the peer's process is short of CPU. Idle connections send keepalive probes, so that
// they are replaced before an election needs them. On a slow or congested link, recovering from a lost packet takes
// longer, so the timeout of all connections grows with the round-trip time of the slowest.
//
// Where this doesn't work, such as behind a TCP proxy, HTTP/2 pings find a dead connection after 15 to 20 seconds.
type liveness struct {
	minTimeout time.Duration // 0 disables liveness

	mu      sync.Mutex
	sockets []*net.TCPConn // a timer calls retune as long as there are any
}

// watch applies the timeout to a connection until it is closed.
func (l *liveness) watch(conn net.Conn) {
	socket, isTCP := conn.(*net.TCPConn)
	if !isTCP || l.minTimeout <= 0 {
		return
	}
	interval := max(time.Second, l.minTimeout/(keepaliveProbes+1)).Truncate(time.Second) // the kernel's unit
	keepalive := net.KeepAliveConfig{Enable: true, Idle: interval, Interval: interval, Count: keepaliveProbes}
	if setUserTimeout(socket, l.minTimeout) != nil || socket.SetKeepAliveConfig(keepalive) != nil {
		return // the pings remain
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sockets = append(l.sockets, socket)
	if len(l.sockets) == 1 {
		time.AfterFunc(retuneEvery, l.retune)
	}
}

// retune adapts the timeout to the link, and forgets closed connections.
func (l *liveness) retune() {
	l.mu.Lock()
	defer l.mu.Unlock()
	timeout := l.minTimeout
	for _, socket := range l.sockets {
		timeout = max(timeout, retransmissionBudget*currentRTO(socket))
	}
	l.sockets = slices.DeleteFunc(l.sockets, func(socket *net.TCPConn) bool {
		return setUserTimeout(socket, timeout) != nil
	})
	if len(l.sockets) > 0 {
		time.AfterFunc(retuneEvery, l.retune)
	}
}
