package transport

import (
	"net"
	"time"
)

// detectDeadPeer makes the kernel break a connection on which the peer's kernel has acknowledged nothing for timeout.
// That happens when a firewall or NAT drops its state, or when the peer's machine loses power.
//
// TCP's acknowledgements are a better sign of life than responses to pings. They keep coming while a large message
// crosses a slow link, and while the peer's process is short of CPU. An idle connection sends three keepalive probes
// within the timeout, so that it is replaced before an election needs it, but survives a lost packet.
//
// Where this doesn't work, such as behind a TCP proxy, HTTP/2 pings find a dead connection after 15 to 20 seconds.
func detectDeadPeer(conn net.Conn, timeout time.Duration) {
	socket, isTCP := conn.(*net.TCPConn)
	if !isTCP || timeout <= 0 {
		return
	}
	const probes = 3
	interval := max(time.Second, timeout/(probes+1)).Truncate(time.Second) // the kernel's unit
	// Errors leave the pings, or mean that the connection is already broken.
	_ = socket.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: interval, Interval: interval, Count: probes})
	_ = setUserTimeout(socket, timeout)
}
