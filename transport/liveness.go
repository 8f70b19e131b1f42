package transport

import (
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// retransmissionBudget is the timeout as a multiple of TCP's retransmission timeout (RTO). The RTO doubles with
	// each attempt, so this allows four retransmissions.
	retransmissionBudget = 1 + 2 + 4 + 8
	// probeEvery is the interval of keepalive probes, and the longest between two checks.
	probeEvery = time.Second
	// kernelProbes is high enough that the kernel doesn't give up on a connection before liveness does.
	kernelProbes = 60
)

// tcpState is what the kernel knows about a connection.
type tcpState struct {
	silence time.Duration // since the last acknowledgment, if the kernel is waiting for one; otherwise 0
	rto     time.Duration // retransmission timeout without backoff; 0 if the connection has been idle
}

// liveness closes the connections to one peer on which the peer's kernel has stopped acknowledging packets. That
// happens when a firewall or NAT drops its state, or when the peer's machine loses power.
//
// TCP's acknowledgments are a better sign of life than responses to pings. They keep coming while a large message
// crosses a slow link, and while the peer's process is short of CPU. Idle connections send keepalive probes, so that
// they are replaced before an election needs them. On a slow or congested link, recovering from a lost packet takes
// longer, so the timeout of all connections grows with the round-trip time of the slowest. TCP_USER_TIMEOUT, which
// grpc-go sets, is fixed and can break a connection that is slowly recovering.
//
// Where this doesn't work, such as behind a TCP proxy, HTTP/2 pings find a dead connection after 15 to 20 seconds.
type liveness struct {
	minTimeout time.Duration // 0 disables liveness
	log        *slog.Logger

	mu      sync.Mutex
	sockets []*net.TCPConn // a timer calls check as long as there are any
}

// watch checks a connection until it is closed.
func (l *liveness) watch(conn net.Conn) {
	socket, isTCP := conn.(*net.TCPConn)
	if !isTCP || l.minTimeout <= 0 {
		return
	}
	keepalive := net.KeepAliveConfig{Enable: true, Idle: probeEvery, Interval: probeEvery, Count: kernelProbes}
	if clearUserTimeout(socket) != nil || socket.SetKeepAliveConfig(keepalive) != nil {
		return // the pings remain
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sockets = append(l.sockets, socket)
	if len(l.sockets) == 1 {
		time.AfterFunc(probeEvery, l.check)
	}
}

// check closes dead connections and forgets closed ones.
func (l *liveness) check() {
	l.mu.Lock()
	defer l.mu.Unlock()
	timeout := l.minTimeout
	silences := make(map[*net.TCPConn]time.Duration)
	for _, socket := range l.sockets {
		if state, err := stateOf(socket); err == nil {
			silences[socket] = state.silence
			timeout = max(timeout, retransmissionBudget*state.rto)
		}
	}
	next := probeEvery
	l.sockets = slices.DeleteFunc(l.sockets, func(socket *net.TCPConn) bool {
		silence, open := silences[socket]
		if silence < timeout {
			next = min(next, timeout-silence)
			return !open
		}
		l.log.Warn("closing a dead connection: the peer acknowledges no packets", "silence", silence)
		_ = socket.SetLinger(0) // nothing that it holds can be delivered
		_ = socket.Close()      // its reader notices
		return true
	})
	if len(l.sockets) > 0 {
		time.AfterFunc(next, l.check)
	}
}
